#!/bin/sh
# Starts or updates each machine's containers through SSH. It is safe to run again, and restarts only what has changed.
#
#     deploy.sh [ADDRESS...]      without an address, deploys to all machines
#
# If the deployment's directory has a file compose.override.yaml, it applies to every machine.
set -eu
# An attestation gives even a cached image a new digest, for which Compose would recreate every database node.
export BUILDX_NO_DEFAULT_ATTESTATIONS=1
cd "$(dirname "$0")/machines"
listed=$#
[ $# != 0 ] || set -- *

fail() { echo "deploy.sh: $*" >&2 && exit 1; }

# compose ADDRESS ARGUMENTS...
compose() {
  case $1 in *:*) host="[$1]" ;; *) host=$1 ;; esac
  file=$1/compose.yaml
  shift
  [ ! -f ../../compose.override.yaml ] || set -- --file ../../compose.override.yaml "$@"
  docker --host "ssh://$host" compose --file "$file" "$@"
}

# Docker ends the state `starting` after the health check's start_period.
is_node_healthy() {
  while health=$(compose "$1" ps --format '{{.Health}}' database) && [ "$health" = starting ]; do sleep 5; done
  [ "$health" = healthy ]
}

is_node_unchanged() {
  hash=$(compose "$1" config --hash database) &&
    compose "$1" ps --format '{{.Labels}}' database | grep -qF "com.docker.compose.config-hash=${hash#* }"
}

# A node without data waits for the nodes that it was started with. If no node runs on the machine, this prints nothing.
awaited_nodes() {
  compose "$1" exec -T database python3 -c 'from node import *
if not Path(PATHS["etcd"], "member").exists() and not Path(PATHS["postgres"], "PG_VERSION").exists(): print(*ADDRESSES.values())' \
    < /dev/null 2> /dev/null
}

# This loop changes nothing, so an unreachable machine stops the deployment before any other machine restarts.
for address; do
  [ -d "$address" ] || fail "the deployment has no machine $address"
  compose "$address" ps --quiet > /dev/null
  for node in $(awaited_nodes "$address"); do
    [ -d "$node/database" ] ||
      fail "the database node on $address has no data yet, and waits for the replaced machine $node: remove its container, and deploy again"
  done
done

# Missing containers start together, because the database needs all three nodes for its first start.
for address; do
  echo "== starting the missing containers on $address"
  unit=meridian-kernel.service
  # shellcheck disable=SC2029
  [ ! -d "$address/database" ] ||
    ssh "$address" "sudo -n tee /etc/systemd/system/$unit > /dev/null && sudo -n systemctl enable --now $unit" < ../$unit
  compose "$address" up --detach --build --no-recreate
done

for address; do
  echo "== updating the agent on $address, and waiting until it is healthy"
  compose "$address" up --detach --remove-orphans --wait --wait-timeout 600 agent
done

# The nodes follow the agents, because a restart can move the primary to a new node, which all agents must know by then.
for address; do
  [ -d "$address/database" ] || continue
  echo "== updating the database node on $address, and waiting until it is healthy"
  keep=
  for node in */database; do
    if [ "$node" = "$address/database" ] || is_node_healthy "${node%/*}"; then continue; fi
    is_node_unchanged "$address" || fail "the agents are updated, but no other database node may restart until the one on ${node%/*} is healthy"
    keep=--no-recreate
  done
  compose "$address" up --detach $keep --wait --wait-timeout 600 database
done

for address; do
  echo "== waiting until the agent on $address is ready with this topology"
  deadline=$(($(date +%s) + 600))
  until reason=$(compose "$address" run --rm -T finish < /dev/null); do
    [ "$(date +%s)" -lt $deadline ] || fail "the agent on $address is not ready with this topology: $reason"
    echo "  $reason"
    sleep 10
  done
done

# meridian init lets only one database node differ from this layout.
[ "$listed" != 0 ] || cp ../../layout.json ../../deployed.json
