# The ports and files of a database node, the name in its certificate, and its PostgreSQL. node.yaml refers to these values.

ports: { postgres: 5432, patroni: 8008, etcd: 2379, etcd_peers: 2380, empty_disk: 2381 }

paths:
  ca: /etc/meridian/secrets/ca.crt
  cert: /etc/meridian/secrets/node.crt
  key: /etc/meridian/secrets/node.key
  secrets: /etc/meridian/secrets
  etcd: /var/lib/meridian/etcd
  postgres: /var/lib/meridian/postgres
  sockets: /var/lib/meridian
  reporter: /var/lib/meridian/journal.cursor

common_name: meridian-database

# The major version of PostgreSQL in Debian 13. A new deployment records it, and keeps it when this value changes.
postgres_version: 17
