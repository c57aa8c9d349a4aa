#!/bin/sh
# Installs the packages of a database node, and creates its folders. The arguments go to `apt-get install`.
# The files beside this script select the versions: requirements.txt has Patroni's, and postgres-version.txt has PostgreSQL's major version.
set -eu
here=$(dirname "$0")
postgres_version=$(cat "$here/postgres-version.txt")

# The packages must not create or start servers of their own. Their security updates then restart nothing either.
mkdir -p /etc/postgresql-common/createcluster.d /etc/meridian/patroni /opt/meridian
echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/meridian.conf
systemctl mask etcd.service postgresql.service

apt-get install --yes --no-install-recommends "postgresql-$postgres_version" etcd-server etcd-client python3-pip \
  python3-cdiff python3-click python3-dateutil python3-etcd python3-prettytable python3-psutil python3-psycopg2 python3-urllib3 python3-yaml "$@"
ln -sfn "/usr/lib/postgresql/$postgres_version/bin" /opt/meridian/postgresql

# Only Patroni itself comes from PyPI. A running Patroni loads modules on demand, so each version has its own folder.
patroni=/opt/meridian/patroni-$(sed -n 's/^patroni==\([^ ]*\).*/\1/p' "$here/requirements.txt")
if [ ! -d "$patroni" ]; then
  rm -rf "$patroni.new"
  PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --no-cache-dir --no-deps --require-hashes --only-binary :all: \
    --target "$patroni.new" --requirement "$here/requirements.txt"
  mv "$patroni.new" "$patroni"
fi
for name in patroni patronictl; do
  printf '#!/bin/sh\nPYTHONPATH=%s exec python3 %s "$@"\n' "$patroni" "$patroni/bin/$name" > /usr/local/bin/$name
  chmod 755 /usr/local/bin/$name
done

# PostgreSQL gets a quarter of the memory.
awk '/^MemTotal:/ { printf "postgresql: { parameters: { shared_buffers: %dMB } }\n", $2 / 4096 }' /proc/meminfo > /etc/meridian/patroni/20-memory.yml

install -d -o postgres -g postgres -m 700 /var/lib/meridian /etc/meridian/secrets
