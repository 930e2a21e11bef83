# shellcheck shell=bash disable=SC2154
# An upgrade and a change of parameters under load, sourced by run.sh. The new release is the same programs by another name.

load_next() { # image
  release_image "$work/next.tar" "$1" "$target/borealis" && load_image "$work/next.tar"
}
all_pods() { k get pods -l app.kubernetes.io/instance=shop --sort-by=.metadata.name -o jsonpath='{range .items[*]}{.metadata.name}/{.metadata.uid} {end}'; }
images() { k get pods -l app.kubernetes.io/instance=shop -o jsonpath='{range .items[*]}{.spec.containers[0].image}{"\n"}{end}' | sort -u; }
asks() { aurora connect -c shop "$1" -- -Ne "$2" 2>/dev/null; }

parameter_set() { # without a restart, on every instance
  local before instance
  before=$(all_pods)
  k patch auroracluster shop --type merge -p '{"spec":{"parameters":{"max_connections":"321"},"promotionTiers":{"shop-2":15,"'"$heir"'":0}}}' >/dev/null
  counts() { for instance in shop-0 shop-1 shop-2; do [ "$(asks "$instance" 'SELECT @@max_connections')" = 321 ] || return 1; done; }
  wait_until 20 "every instance has max_connections = 321" counts || return 1
  [ "$(all_pods)" = "$before" ] || {
    echo "pods were replaced"
    all_pods
    return 1
  }
}
wrong_image() { # one pod is lost to it, and no more
  local before said
  before=$(all_pods)
  said=$(aurora upgrade -c shop --image "$1" 2>&1) && {
    echo "$said"
    return 1
  }
  grep -q "shop-storage-2 fails to start" <<<"$said" || {
    echo "$said"
    return 1
  }
  [ "$(comm -13 <(tr ' ' '\n' <<<"$before" | sort) <(all_pods | tr ' ' '\n' | sort) | wc -l)" = 1 ] || {
    echo "more than one pod was replaced"
    return 1
  }
}
upgraded() { # to that image, with one failover, to the instance with the best tier
  local epoch
  epoch=$(field shop .status.epoch)
  aurora upgrade -c shop --image "$1" || return 1
  [ "$(images)" = "$1" ] || {
    images
    return 1
  }
  [ "$(field shop .status.epoch)" = $((epoch + 1)) ] && [ "$(field shop .status.writer)" = "$heir" ] \
    || {
      echo "epoch $epoch before, $(field shop .status.epoch) now; $(field shop .status.writer) writes"
      return 1
    }
  echo "all pods, one failover"
}
encrypting() { # which pods do: all that there are, or none
  local pod said
  for pod in $(k get pods -l app.kubernetes.io/instance=shop -o name); do
    said=$(kubectl get --raw "/api/v1/namespaces/$namespace/pods/${pod#pod/}:8080/proxy/v1/status") || return 1
    grep -o '"between_nodes":"[A-Z][a-z]*"' <<<"$said" || echo '"between_nodes":"Disabled"'
  done | sort -u | cut -d '"' -f 4 | paste -sd ' '
}
between_nodes() { # by way of pods that take both kinds of connections
  local began
  began=$(now_ms)
  k patch auroracluster shop --type merge -p '{"spec":{"tls":{"betweenNodes":"'"$1"'"}}}' >/dev/null
  changed() { [ "$(encrypting)" = "$1" ] && ready shop; }
  wait_until 400 "all pods say $1" changed "$1" || {
    encrypting
    return 1
  }
  echo "after $(($(now_ms) - began)) ms"
}
back_to() { # that image and to certificates, in one change
  k patch auroracluster shop --type merge -p '{"spec":{"image":"'"$1"'","tls":{"betweenNodes":"Required"}}}' >/dev/null
  returned() { [ "$(images)" = "$1" ] && [ "$(encrypting)" = Required ] && ready shop; }
  wait_until 400 "all pods are of $1 and encrypt" returned "$1" || {
    images
    encrypting
    return 1
  }
}
nothing_lost() { # what the client saw meanwhile
  tail -n 1 "$work/upgrade"
  grep -q ' lost 0 ' "$work/upgrade"
}

fewer_pods() { # each is replaced six times
  sed 's/nodes: 6/nodes: 3/; /^  backtrackWindow:/d' "$root/examples/single-master.yaml" | k apply -f - && becomes_ready shop
}

upgrades() {
  [ -z "${BOREALIS_IMAGE:-}" ] || {
    say "left out: BOREALIS_IMAGE has no successor"
    return
  }
  local next=${image%:*}:next address client heir
  expect "there is a new release" load_next "$next" || return
  expect "shop is Ready" fewer_pods || return
  open_to_outside shop
  expect "shop: a table is made" from_pod shop setup shop-cluster:3306
  expect "shop: the specification names the image" test "$(field shop .spec.image)" = "$image"
  heir=shop-0
  [ "$(field shop .status.writer)" != shop-0 ] || heir=shop-1
  address=$(outside_address shop-cluster)
  exec 4> >(
    while read -r line; do export "${line?}"; done < <(credentials shop)
    exec "$target/e2e-client" watch "$address" "$(now_ms)" >"$work/upgrade" 2>&1
  )
  client=$!
  expect "shop: parameters and promotion tiers change without a restart" parameter_set
  expect "shop: a wrong image stops at the first pod" wrong_image "${image%:*}:wrong"
  expect "shop: the right one goes on from there, with one failover" upgraded "$next"
  expect "shop: its nodes show each other certificates" test "$(encrypting)" = Required
  expect "shop: they cease to encrypt while it is written to" between_nodes Disabled
  exec 4>&-
  wait "$client"
  expect "shop: no write is lost" nothing_lost
  expect "shop: back to the former release, and to encryption, while nobody writes" back_to "$image"
  expect "shop: deletion leaves only the volumes" delete_cluster shop
}
