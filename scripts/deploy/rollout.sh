#!/bin/sh
# Replaces the outdated pods of the StatefulSet in kubernetes.yaml, one at a time, and each only when
# the cluster can spare it. PONTOON_TOKEN needs the role read. Options are passed to kubectl:
#   rollout.sh -n shop
# It gives up after PATIENCE_S seconds without progress, and can be run again at any time.
set -eu
: "${PONTOON_TOKEN:?set it to a token with the role read}"
# The pause lets leaders return to a node before the next one stops.
: "${PATIENCE_S:=900}" "${PAUSE_S:=15}" "${POLL_S:=2}"
CHECK='read -r PONTOON_TOKEN; export PONTOON_TOKEN; exec deno run --quiet --no-config --allow-all \
  /opt/pontoon/pontoon.js kv -e https://127.0.0.1:7001 --ca /etc/pontoon/ca.pem drain --check'
PODS='{range .items[*]}{.metadata.name}:{.status.containerStatuses[0].started}{"\n"}{end}'
ENDING='{range .items[*]}{.metadata.name}:{.metadata.deletionTimestamp}{"\n"}{end}'
STATE='{.metadata.generation} {.status.observedGeneration} {.status.updateRevision}'
READY='{.metadata.labels.controller-revision-hash} {.status.containerStatuses[0].ready}'

deadline=$(($(date +%s) + PATIENCE_S))
retry() {
  [ "$(date +%s)" -lt "$deadline" ] || { echo "Gave up: $1" >&2; exit 1; }
  echo "Waiting: $1" >&2
  sleep "$POLL_S"
}

# Prints the path of the API server's address, if `kubectl --raw` drops it, as it does before 1.34.
find_server_path() {
  minor=$(kubectl "$@" version --client -o json | sed -n 's/.*"minor": *"\([0-9][0-9]*\).*/\1/p')
  [ "${minor:-0}" -lt 34 ] || return 0
  # Inside a pod there may be no kubeconfig, and then the address has no path.
  server=$(kubectl "$@" config view --minify -o 'jsonpath={.clusters[0].cluster.server}' 2>/dev/null) || :
  previous=
  for word; do
    case $previous in -s | --server) server=$word ;; esac
    case $word in -s=* | --server=*) server=${word#*=} ;; esac
    previous=$word
  done
  echo "${server#*://}" | sed 's|^[^/]*||; s|/*$||'
}

# Unlike a deletion, an eviction obeys the disruption budget, which a drain of a machine shares.
evict() {
  name=$1
  shift
  printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"}}' "$name" |
    kubectl "$@" create --raw "$pods_path/$name/eviction" -f - >/dev/null
}

namespace=$(kubectl "$@" get statefulset pontoon -o "jsonpath={.metadata.namespace}")
pods_path=$(find_server_path "$@")/api/v1/namespaces/$namespace/pods
replaced=
while :; do
  state=$(kubectl "$@" get statefulset pontoon -o "jsonpath=$STATE")
  revision=${state##* }
  if [ "$state" != "${state%% *} ${state%% *} $revision" ]; then
    retry "the controller has not seen the change"
    continue
  fi
  if [ -n "$replaced" ]; then
    if [ "$(kubectl "$@" get pod "$replaced" -o "jsonpath=$READY")" != "$revision true" ]; then
      retry "$replaced is not ready"
      continue
    fi
    replaced=
    sleep "$PAUSE_S"
    deadline=$(($(date +%s) + PATIENCE_S))
  fi
  selector="app.kubernetes.io/name=pontoon,controller-revision-hash!=$revision"
  outdated=$(kubectl "$@" get pods -l "$selector" -o "jsonpath=$PODS")
  [ -n "$outdated" ] || break
  # A pod that has not started serves nothing, and may need the new version in order to start.
  for pod in $(echo "$outdated" | sed -n '/:true$/!s/:.*//p'); do
    kubectl "$@" delete pod "$pod" --wait=false
  done
  # A terminating pod still serves through its preStop hook, so the cluster's check counts it.
  pods=$(kubectl "$@" get pods -l app.kubernetes.io/name=pontoon -o "jsonpath=$ENDING")
  ending=$(echo "$pods" | sed -n 's/:..*//p' | head -n 1)
  if [ -n "$ending" ]; then
    retry "$ending is terminating"
    continue
  fi
  for pod in $(echo "$outdated" | sed -n 's/:true$//p'); do
    echo "$PONTOON_TOKEN" | kubectl "$@" exec -i "$pod" -- sh -c "$CHECK" || continue
    evict "$pod" "$@" || continue
    echo "Evicted $pod"
    replaced=$pod
    break
  done
  [ -n "$replaced" ] || retry "no outdated pod can be spared"
done
echo "All pods are up to date."
