#!/usr/bin/env bash
# A fake kubectl that responds with the files in the current directory; see fake_kubectl.rs.
echo "$*" >>requests
case $* in
  'get auroraclusters.borealis.dev -o json') echo "{\"items\": [$(cat cluster)]}" ;;
  'get auroraclusters.borealis.dev shop '*) cat cluster ;;
  'get auroraclusters.borealis.dev unresponsive '*) exec sleep 60 ;;
  'get endpointslices --watch '*) exec tail --pid=$PPID --lines=+1 --follow slice-events ;;
  'get endpointslices '*) cat slices ;;
  'get pod '*) [ ! -e pod ] || cat pod ;;
  'exec '*' -- true') [ ! -e "$2.error" ] || ! cat "$2.error" >&2 ;;
  'exec '*' kill -QUIT 1') echo '{}' >pod ;;
  'exec '*' fault '*) [ ! -e "$2.error" ] && cat fault-output || ! cat "$2.error" >&2 ;;
  'get networkpolicies '*) cat policies ;;
  'get pvc '*) cat claims ;;
  'get '*) echo '{"items": []}' ;;
  'port-forward '*)
    port=$(cat "${2#pod/}.port") || exit
    echo "Forwarding from 127.0.0.1:$port -> 3306"
    exec tail --pid=$PPID --follow /dev/null
    ;;
esac
