#!/bin/sh
# Installs or updates the cluster over ssh, one machine at a time, and waits until it is ready. It is safe to run again.
#
#     deploy.sh [ADDRESS...] [OPTIONS OF SSH]        for example: deploy.sh -l admin -J bastion.example.com
#
# Without an address, it deploys all machines. The remote user must be root, or be allowed to use sudo without a password.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
fail() { echo "deploy.sh: $*" >&2 && exit 1; }

machines=
while [ $# -gt 0 ] && [ "${1#-}" = "$1" ]; do
  [ -d "$here/machines/$1" ] || fail "the deployment has no machine $1"
  machines="$machines $1"
  shift
done
partial=${machines:+--partial}
[ -n "$machines" ] || machines=$(ls "$here/machines")

[ -z "$(find "$here/../topology.yaml" "$here/../secrets" -type f -newer "$here/program-path")" ] ||
  fail "the topology or a secret has changed: run meridian init again, which copies them to each machine's folder"

# Runs the script $script as root on $machine. ssh uses the first value of an option, so the user's options override these.
remote() {
  ssh "$@" -o ConnectTimeout=20 -o ServerAliveInterval=15 "$machine" \
    "if [ \$(id -u) = 0 ]; then sh -ec '$script'; else sudo -n sh -ec '$script'; fi"
}

# No machine changes unless all of them are reachable. New machines come first, because the others may need them for a majority.
new='' installed=''
for machine in $machines; do
  script='uname -m; [ ! -e /opt/meridian/started/agent ] || echo installed
    [ ! -e /var/lib/meridian/postgres/PG_VERSION ] || sed s/^/PostgreSQL=/ /var/lib/meridian/postgres/PG_VERSION
    [ ! -e /opt/meridian/started/database ] || [ -e /var/lib/meridian/etcd/member ] || [ -e /var/lib/meridian/postgres/PG_VERSION ] ||
      grep ^DATABASE_NODES= /etc/meridian/agent/machine.env'
  facts=$(remote "$@" < /dev/null) ||
    fail "cannot become root on $machine: give ssh options such as -l USER, or list only the other machines"
  # A node without data waits for the nodes that it was started with, and would remove any other from etcd.
  ! awaited=$(echo "$facts" | grep ^DATABASE_NODES=) || grep -qxF "$awaited" "$here/machines/$machine/agent/etc/meridian/agent/machine.env" ||
    fail "the database node on $machine has no data yet, and waits for a replaced machine: uninstall $machine, and deploy again"
  # Otherwise a new machine would get a PostgreSQL that cannot replicate from this one.
  found=$(echo "$facts" | sed -n s/^PostgreSQL=//p) wanted=$here/machines/$machine/database/opt/meridian/postgres-version.txt
  [ -z "$found" ] || [ ! -e "$wanted" ] || [ "$found" = "$(cat "$wanted")" ] ||
    fail "$machine runs PostgreSQL $found instead of $(cat "$wanted"): run meridian init --postgres-version $found"
  cpu=$(echo "$facts" | grep -x -e x86_64 -e aarch64) || fail "$machine is neither x86_64 nor aarch64"
  if echo "$facts" | grep -qx installed; then installed="$installed $machine/$cpu"; else new="$new $machine/$cpu"; fi
  [ -f "$here/program-$cpu.tar.gz" ] || { echo "Packing the program for $cpu, and downloading its Node" && "$here/pack-program.sh" "$cpu"; }
done

for entry in $new $installed; do
  machine=${entry%/*} program=program-${entry#*/}.tar.gz
  echo "Installing on $machine"
  # tar sets the mode of the folder that it extracts into, so the private folder is the one above it.
  script="work=\$(mktemp -d); trap \"rm -rf \$work\" EXIT; mkdir \$work/files; cd \$work/files
    tar --no-same-owner -xf -; sh install.sh $program $partial < /dev/null"
  COPYFILE_DISABLE=1 tar --no-xattrs -cf - -C "$here/machines/$machine" . -C "$here" "$program" | remote "$@" ||
    fail "the installation on $machine failed, and the remaining machines are unchanged"
done

for machine in $machines; do
  echo "Finishing on $machine"
  script='sh -s -- --finish'
  remote "$@" < "$here/machines/$machine/install.sh" || fail "$machine is not ready"
done
# meridian init lets only one database node differ from this layout.
[ -n "$partial" ] || cp "$here/../layout.json" "$here/../deployed.json"
echo "Every ${partial:+listed }machine is ready"
