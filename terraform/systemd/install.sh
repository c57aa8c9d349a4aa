#!/bin/sh
# Installs or updates this machine's part of a Meridian cluster, from the folders `agent` and `database` beside this script.
# Run it as root. It is safe to run again, and restarts only what has changed.
#
#     install.sh program-CPU.tar.gz      installs the file that pack-program.sh has built, and starts the services
#     install.sh --finish                after every machine is installed: restarts a changed database node, and waits until all is ready
#
# With --partial after the file, a new agent starts even if a bucket fails its check, because another region may be down.
set -eu
umask 022
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 NODE_USE_SYSTEM_CA=1 LC_ALL=C

AGENT=/etc/meridian/agent
# For each part, a file in this folder has the checksum of what its services were last started with.
STARTED=/opt/meridian/started
DATABASE_SERVICES='meridian-etcd.service meridian-patroni.service meridian-failover.service'
WAIT_SECONDS=600

say() { echo "  $*"; }
fail() { echo "install.sh: $*" >&2 && exit 1; }
has_started() { [ -e "$STARTED/$1" ]; }
checksum() { (cd "$1" && shift && find . -type f "$@" -exec sha256sum {} + | sort | sha256sum | cut -c 1-16); }
is_ready() { /opt/meridian/meridian.sh health --probe ready; }
is_database_healthy() { python3 /opt/meridian/check_database.py; }
is_node_healthy() { python3 /opt/meridian/check_database.py --own; }

finish_agent() {
  env -i /opt/meridian/program/node_modules/node-linux-*/bin/node /opt/meridian/finish-agent.mjs "$DIGEST" "$TOKEN_FILE" secrets "$SECRETS"
}

# await CONDITION DESCRIPTION
await() {
  started_at=$(date +%s) reported_at=0
  until reason=$($1 2>&1); do
    waited=$(($(date +%s) - started_at))
    if [ $waited -ge $WAIT_SECONDS ]; then
      journalctl --unit 'meridian-*' --lines 30 --no-pager >&2
      fail "gave up waiting until $2. Check that the ports between the machines are open. $reason"
    fi
    [ $waited -lt $reported_at ] || { say "waiting until $2: $(echo "$reason" | tail -n 1)" && reported_at=$((waited + 20)); }
    sleep 2
  done
}

# Copies a tree to the root. Each changed file is replaced atomically, and secrets before the topology that refers to them.
# copy_tree FOLDER OWNER_OF_SECRETS
copy_tree() {
  (cd "$1" && find . -type f | cut -c 2- | sort) | while read -r path; do
    case $path in
      */secrets/*) owner=$2 mode=600 ;;
      *.sh) owner=root mode=755 ;;
      *) owner=root mode=644 ;;
    esac
    cmp -s "$1$path" "$path" && continue
    install -D -o "$owner" -g "$owner" -m $mode "$1$path" "$path.new"
    mv "$path.new" "$path"
  done
}

require_free_ports() {
  for port; do
    [ -z "$(ss -Hltn "sport = :$port")" ] || fail "another program listens on port $port: stop it, or use another machine"
  done
}

check_machine() {
  [ "$(id -u)" = 0 ] || fail "run this script as root"
  for tool in apt-get systemctl; do command -v $tool > /dev/null || fail "this script needs Debian or Ubuntu, with systemd"; done
  if has_started agent || has_started database; then
    grep -qx "DEPLOYMENT=$DEPLOYMENT" $AGENT/machine.env ||
      fail "this machine belongs to another deployment, whose secrets would be lost: deploy from that directory, or uninstall it"
    grep -qx "REGION=$REGION" $AGENT/machine.env || fail "this machine belongs to another region: uninstall it first"
  fi
  has_started agent || require_free_ports 9092 7092 8080
  [ -d database ] || ! has_started database || fail "this machine's database node has moved: uninstall the machine first"
}

check_new_database_machine() {
  ip -o address | grep -qF " $ADDRESS/" || fail "no interface has the address $ADDRESS: give meridian init the machine's private address"
  # etcd rejects a peer whose connections come from another address than the one in its certificate.
  grep -oE '"[0-9]+(\.[0-9]+){3}"' database/etc/meridian/node.json | tr -d '"' | grep -vxF "$ADDRESS" | while read -r node; do
    ip route get "$node" | grep -qF " src $ADDRESS " || fail "this machine does not reach $node from $ADDRESS: check \`ip route get $node\`"
  done
  require_free_ports 5432 8008 2379 2380 2381
  modprobe softdog || fail "Patroni needs the kernel's watchdog: on Ubuntu, install linux-modules-extra-$(uname -r)"
}

# Replication needs the same major version on every node, and a server cannot open the files of another one.
check_postgres_version() {
  wanted=$(cat database/opt/meridian/postgres-version.txt)
  found=$(cat /var/lib/meridian/postgres/PG_VERSION 2> /dev/null) || found=$wanted
  [ "$found" = "$wanted" ] || fail "this machine runs PostgreSQL $found instead of $wanted: run meridian init --postgres-version $found"
  apt-cache policy "postgresql-$wanted" | grep -q 'Candidate: [0-9]' ||
    fail "apt has no PostgreSQL $wanted, which every database node must run: add PostgreSQL's apt repository (https://wiki.postgresql.org/wiki/Apt)"
}

# copy_tree installs these files only after the packages that they select.
needs_database_packages() {
  [ -d database ] || return 1
  has_started database || return 0
  for name in install_database.sh requirements.txt postgres-version.txt; do
    cmp -s "database/opt/meridian/$name" "/opt/meridian/$name" || return 0
  done
  return 1
}

install_packages() {
  say "installing packages"
  apt-get -qq -o DPkg::Lock::Timeout=300 update
  [ ! -d database ] || has_started database || check_new_database_machine
  [ ! -d database ] || check_postgres_version
  apt-get -qq -o DPkg::Lock::Timeout=300 install --yes --no-install-recommends libatomic1 ca-certificates > /dev/null
  id meridian > /dev/null 2>&1 || useradd --system --user-group --home-dir /nonexistent --shell /usr/sbin/nologin meridian
  # Ubuntu would restart the services after a library's update, possibly on all machines at once.
  mkdir -p /etc/needrestart/conf.d
  # shellcheck disable=SC2016
  echo '$nrconf{override_rc}{qr(^meridian-)} = 0;' > /etc/needrestart/conf.d/meridian.conf
}

# A running agent loads files of its release on demand, so each release has its own folder.
unpack_program() {
  rm -rf /opt/meridian/releases/new
  mkdir -p /opt/meridian/releases/new $STARTED
  tar --no-same-owner -xzf "$program" -C /opt/meridian/releases/new
  chmod -R u=rwX,go=rX /opt/meridian/releases/new
  release=$(checksum /opt/meridian/releases/new)
  [ -d "/opt/meridian/releases/$release" ] || mv /opt/meridian/releases/new "/opt/meridian/releases/$release"
  ln -sfn "releases/$release" /opt/meridian/program
  ln -sfn /opt/meridian/meridian.sh /usr/local/bin/meridian
}

prepare_database() {
  say "installing PostgreSQL, Patroni and etcd"
  sh database/opt/meridian/install_database.sh --no-upgrade -qq -o DPkg::Lock::Timeout=300 > /dev/null
  # The primary may use a quarter of its disk for the WAL of an unavailable node.
  df -Pm /var/lib/meridian | awk 'NR == 2 { printf "postgresql: { parameters: { max_slot_wal_keep_size: %dMB } }\n", $2 / 4 }' \
    > /etc/meridian/patroni/30-disk.yml
  # The agent derives its memory budgets from this limit, and leaves the other half to the database.
  mkdir -p /etc/systemd/system/meridian-agent.service.d
  printf '[Service]\nMemoryMax=50%%\n' > /etc/systemd/system/meridian-agent.service.d/memory.conf
}

# shellcheck disable=SC2086
start_database() {
  ! needs_database_packages || prepare_database
  copy_tree database postgres
  checksum database > $STARTED/database.next
  systemctl daemon-reload
  ! has_started database || return 0
  say "starting the database node"
  systemctl enable --now $DATABASE_SERVICES meridian-settings.timer
  cp $STARTED/database.next $STARTED/database
}

# A restart can move the primary to a new node, so it must wait until the agents of all machines know that node.
# shellcheck disable=SC2086
finish_database() {
  await is_node_healthy "this database node is healthy"
  ! cmp -s $STARTED/database.next $STARTED/database || return 0
  await is_database_healthy "all database nodes are healthy, so that this one can restart"
  say "restarting the database node"
  systemctl restart $DATABASE_SERVICES
  await is_database_healthy "this database node has rejoined"
  cp $STARTED/database.next $STARTED/database
}

# An agent reloads its topology and its secrets by itself, so they are not part of the checksum.
start_agent() {
  sum="$release $(checksum agent ! -path '*/secrets/*' ! -name 'topology.*')"
  [ ! -d database ] || sum="$sum with half of the memory"
  systemctl daemon-reload
  if ! has_started agent; then
    say "starting the agent"
    systemctl enable --now meridian-agent.service
  elif [ "$sum" != "$(cat $STARTED/agent)" ]; then
    say "restarting the agent"
    systemctl restart meridian-agent.service
    await is_ready "the agent is ready"
  fi
  echo "$sum" > $STARTED/agent
  find /opt/meridian/releases -mindepth 1 -maxdepth 1 ! -name "$release" -exec rm -rf {} +
}

if [ "${1:-}" = --finish ]; then
  ! has_started database || finish_database
  cd $AGENT
  # shellcheck source=/dev/null
  . ./topology.env
  await finish_agent "the agent is ready with this topology"
  exit
fi

[ -f "${1:-}" ] || fail "give the file that pack-program.sh has built, or --finish"
program=$(readlink -f "$1")
cd "$(dirname "$0")"
# shellcheck source=/dev/null
. "agent$AGENT/machine.env"

check_machine
if ! has_started agent || needs_database_packages; then install_packages; fi
unpack_program
copy_tree agent meridian
if ! has_started agent; then
  say "checking the buckets"
  report=$(/opt/meridian/meridian.sh buckets check --config $AGENT/topology.yaml 2>&1) ||
    if [ "${2:-}" = --partial ]; then say "$report"; else fail "$report"; fi
fi
[ ! -d database ] || start_database
start_agent
