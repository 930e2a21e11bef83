# shellcheck shell=bash disable=SC2154
# Pods with little memory, sourced by run.sh: 300 MB are imported, then one statement changes every row.

import_rows() { # password: as a dump has them
  python3 - <<'P' | mysql_at small-cluster "$1" app
print("CREATE TABLE large (id INT PRIMARY KEY, n INT, v VARCHAR(2000));")
for first in range(0, 300000, 500):
    rows = ",".join(f"({n},0,'{str(n) * (1100 // len(str(n)))}')" for n in range(first, first + 500))
    print(f"INSERT INTO large VALUES {rows};")
P
}
restarts() { k get pods -l app.kubernetes.io/instance=small -o jsonpath='{range .items[*]}{.metadata.uid}/{.status.containerStatuses[0].restartCount} {end}'; }
every_row_changes() { # whole, or refused with what to raise; no pod is restarted
  local before said changed
  before=$(restarts)
  if said=$(aurora connect -c small -- -Ne "UPDATE large SET n = n + 1, v = CONCAT(v, 'x')" 2>&1); then changed=300000; else
    changed=0
    grep -q "ERROR 3170.*memory" <<<"$said" || {
      echo "$said"
      return 1
    }
  fi
  [ "$(aurora connect -c small -- -Ne "SELECT SUM(n), SUM(v LIKE '%x') FROM large")" = "$changed"$'\t'"$changed" ] || {
    echo "it is not whole"
    return 1
  }
  [ "$(restarts)" = "$before" ] || {
    echo "restarted: $before"
    restarts
    return 1
  }
  echo "${said:-committed}"
}

memory() {
  local template='{resources: {limits: {memory: 256Mi}}}'
  k apply -f - <<<"$(manifest small "{instances: 2, storage: {nodes: 3, size: 4Gi}, instanceTemplate: $template, storageTemplate: $template}")" >/dev/null
  expect "small, with 256 MiB for each pod, is Ready" becomes_ready small || return
  open_to_outside small
  expect "small: 300 MB are imported" import_rows "$(k get secret small-admin -o jsonpath='{.data.password}' | base64 -d)" || return
  expect "small: a change of every row" every_row_changes
  expect "small: deletion leaves only the volumes" delete_cluster small
}
