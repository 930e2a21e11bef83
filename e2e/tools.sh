# shellcheck shell=bash disable=SC2154
# `kubectl aurora` and the console on Kubernetes, sourced by run.sh; on a cluster that is Ready.

aurora() { PATH=$work:$PATH kubectl aurora -n "$namespace" "$@"; }

asked_for() { # cluster instance: the writer afterwards is the one that was asked for
  local said
  said=$(aurora failover "$2") || return 1
  [ "$(field "$1" .status.writer)" = "$2" ] && echo "$said"
}
refuses() { # sentence arguments...
  local sentence=$1 said
  shift
  said=$(aurora "$@" 2>&1) && {
    echo "it was accepted"
    return 1
  }
  grep -F -- "$sentence" <<<"$said" || {
    echo "$said"
    return 1
  }
}
reports() { # cluster: it holds what it should, and no password
  local password
  password=$(k get secret "$1-admin" -o jsonpath='{.data.password}' | base64 -d)
  aurora report -c "$1" -o "$work/report.tar.gz" >/dev/null && mkdir -p "$work/report" && tar -xzf "$work/report.tar.gz" -C "$work/report" || return 1
  local file
  for file in cluster.yaml objects.yaml "nodes/$1-0.status" "nodes/$1-storage-5.metrics" "logs/$1-storage-0.log"; do
    [ -s "$work/report/borealis-$1/$file" ] || {
      echo "there is no $file"
      return 1
    }
  done
  ! grep -rqF "$password" "$work/report" || {
    echo "the password is in it"
    return 1
  }
  find "$work/report" -type f | wc -l | sed 's/$/ files/'
}

# The console's interface, as the page uses it: through the forwarded port that `kubectl aurora console` opens.
console_of() { # cluster
  aurora console -c "$1" >"$work/console" 2>&1 &
  console_pid=$!
  there() { grep -q '^http' "$work/console"; }
  wait_until 20 "the console's address" there || {
    cat "$work/console"
    return 1
  }
  console=$(head -n 1 "$work/console")
  key=${console#*key=} console=${console%\?*}
}
ask_console() {
  local path=$1
  shift
  curl -sS --max-time 20 -H "Cookie: borealis-$namespace-shop=$key" "$@" "$console$path"
}
console_works() { # cluster
  local old code said
  console_of "$1" || return 1
  trap 'kill $(pgrep -P $console_pid); trap - RETURN' RETURN # The forwarding ends, and the program with it.
  code=$(curl -sS -o /dev/null -w '%{http_code}' "${console}v1/cluster")
  [ "$code" = 401 ] || {
    echo "a stranger got $code"
    return 1
  }
  old=$(field "$1" .status.writer)
  shows() { [ "$(ask_console v1/cluster | python3 -c 'import json, sys; print(*json.load(sys.stdin)["endpoints"][0]["leads_to"])')" = "$(field "$1" .status.writer)" ]; }
  shows "$1" || {
    ask_console v1/cluster
    return 1
  }
  said=$(ask_console v1/sql -H 'Content-Type: application/json' -d '{"session": "a", "endpoint": "cluster", "sql": "SELECT @@aurora_server_id"}')
  grep -qF "\"rows\":[[\"$old\"]]" <<<"$said" || {
    echo "$said"
    return 1
  }
  said=$(ask_console v1/actions -H 'Content-Type: application/json' -d "{\"action\": \"kill\", \"name\": \"$old\"}")
  grep -q '"done"' <<<"$said" || {
    echo "$said"
    return 1
  }
  moved() { [ "$(field "$1" .status.writer)" != "$old" ] && ready "$1" && shows "$1"; }
  wait_until 60 "the console shows another writer than $old" moved "$1" || return 1
  # The first event of each kind says how everything is now; the stream itself does not end.
  said=$(ask_console v1/events --max-time 2 2>/dev/null | grep -A1 '^event: story')
  grep -qF "\"from\":\"$old\"" <<<"$said" || {
    echo "no failover from $old is told: $said"
    return 1
  }
}
page_works() { # cluster: in a real browser
  command -v npm >/dev/null && [ -x "${CHROMIUM:-/usr/bin/chromium}" ] || {
    skipped "npm or Chromium is not installed"
    return
  }
  console_of "$1" || return 1
  trap 'kill $(pgrep -P $console_pid); trap - RETURN' RETURN
  npm install --silent --no-audit --no-fund --prefix "$root/console/tests" \
    && node "$root/console/tests/kubernetes.mjs" "$(head -n 1 "$work/console")" "$work/kubectl-aurora"
}

tools() { # cluster
  local cluster=$1 writer other
  writer=$(field "$cluster" .status.writer)
  other=$cluster-0
  [ "$writer" != "$other" ] || other=$cluster-1
  expect "kubectl aurora status" aurora status
  expect "kubectl aurora failover goes where it is asked to" asked_for "$cluster" "$other"
  expect "kubectl aurora failover goes straight back" asked_for "$cluster" "$writer"
  expect "$cluster is Ready again" becomes_ready "$cluster"
  expect "kubectl aurora failover says why not" refuses "is already the writer" failover "$writer"
  expect "kubectl aurora connect" aurora connect -- -Ne 'SELECT @@aurora_server_id'
  crashes() { aurora break kill "$1" | grep "killed the process of $1"; }
  expect "kubectl aurora break kill" crashes "$cluster-storage-1"
  expect "$cluster is Ready again" becomes_ready "$cluster"
  expect "kubectl aurora report" reports "$cluster"
  expect "the console shows the cluster, and breaks it" console_works "$cluster"
  expect "the console's page shows the cluster, breaks it and teaches" page_works "$cluster"
}
