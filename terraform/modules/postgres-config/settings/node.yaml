# The configuration of etcd, Patroni and PostgreSQL on one of three database nodes. This file is its only source.
# docs/reference/by-hand.md#set-up-postgresql-with-patroni explains the settings that make a failover safe.
#
# Both Terraform and TypeScript read this file, so a placeholder is only a name, never an expression. The names are those of layout.yaml, and:
#
#     cluster      the name of the cluster
#     region       the node's region
#     address      the node's IPv4 address
#     wal_mib      how much WAL the primary may keep for an unavailable node
#     patroni      the version in node/requirements.txt

# The flags of the etcd member. node/start_etcd.py adds those that depend on the state of the cluster.
etcd:
  name: "${region}"
  data-dir: "${paths.etcd}"
  listen-client-urls: "https://${address}:${ports.etcd}"
  advertise-client-urls: "https://${address}:${ports.etcd}"
  listen-peer-urls: "https://${address}:${ports.etcd_peers}"
  initial-advertise-peer-urls: "https://${address}:${ports.etcd_peers}"

  client-cert-auth: "true"
  trusted-ca-file: "${paths.ca}"
  cert-file: "${paths.cert}"
  key-file: "${paths.key}"
  peer-client-cert-auth: "true"
  peer-trusted-ca-file: "${paths.ca}"
  peer-cert-file: "${paths.cert}"
  peer-key-file: "${paths.key}"

  # etcd recommends a heartbeat interval near the round-trip time, and an election timeout of ten round trips.
  heartbeat-interval: "150"
  election-timeout: "1500"
  # Without pre-vote, a member that returns from a partition forces an election.
  pre-vote: "true"
  # Patroni writes every few seconds. Without compaction, the history would fill etcd's quota, and etcd would refuse all writes.
  auto-compaction-retention: 1h

# Only the founder's Patroni gets this section, so no other node can create the database.
bootstrap:
  # Patroni stores these settings in etcd when it creates the database. Later changes need `patronictl edit-config`.
  dcs:
    synchronous_mode: quorum
    synchronous_mode_strict: true
    ttl: 20
    loop_wait: 2
    # The primary steps down if etcd does not respond for this long. This is the most that the ttl allows, and outlasts an election.
    retry_timeout: 9

    # The quorum already protects every acknowledged commit. The default of 1 MiB would prevent any promotion after a burst of WAL.
    maximum_lag_on_failover: 1099511627776

    # Patroni compares only positions. A former primary that has not been rewound yet may be ahead, but lacks its successor's commits.
    check_timeline: true

    # The primary keeps the WAL for an unavailable region for a week, or until the WAL exceeds max_slot_wal_keep_size.
    member_slots_ttl: 604800

    postgresql:
      use_pg_rewind: true
      remove_data_directory_on_rewind_failure: true
      parameters:
        # Agents read this setting for their forecast. node/update_settings.py changes it to the ttl while early failover cannot act.
        meridian.failover_seconds: 5
        # Agents report a version that can lose commits. node/update_settings.py records the oldest one that a member runs.
        meridian.patroni_version: "${patroni}"
        max_slot_wal_keep_size: "${wal_mib}MB"
        # This is enough for 60 agents (docs/reference/databases.md#connections).
        max_connections: 1000
  initdb: [data-checksums, { encoding: UTF8 }, { locale: C }]
  post_bootstrap: /opt/meridian/create_database.sh

patroni:
  scope: "${cluster}"
  name: "${region}"
  watchdog: { mode: required, device: /dev/watchdog }

  etcd3:
    protocol: https
    # Patroni uses only its own node's member. Its watch on a member in a failed region would hang, and miss the release of the leader key.
    hosts: ["${address}:${ports.etcd}"]
    use_proxies: true
    cacert: "${paths.ca}"
    cert: "${paths.cert}"
    key: "${paths.key}"

  restapi:
    listen: "${address}:${ports.patroni}"
    connect_address: "${address}:${ports.patroni}"
    verify_client: required
    cafile: "${paths.ca}"
    certfile: "${paths.cert}"
    keyfile: "${paths.key}"
  ctl: { cacert: "${paths.ca}", certfile: "${paths.cert}", keyfile: "${paths.key}" }

  postgresql:
    listen: "${address}:${ports.postgres}"
    connect_address: "${address}:${ports.postgres}"
    use_unix_socket: true
    data_dir: "${paths.postgres}"
    bin_dir: /opt/meridian/postgresql
    pgpass: /var/lib/meridian/pgpass
    # Early failover is unsafe without this script. If it hangs, Patroni gives up the leader key after the time limit.
    pre_promote: timeout --signal=KILL 15 python3 /opt/meridian/pre_promote.py
    basebackup: { checkpoint: fast }

    authentication:
      superuser:
        username: postgres
        sslmode: verify-ca
        sslrootcert: "${paths.ca}"
        sslcert: "${paths.cert}"
        sslkey: "${paths.key}"
      replication:
        username: replicator
        sslmode: verify-ca
        sslrootcert: "${paths.ca}"
        sslcert: "${paths.cert}"
        sslkey: "${paths.key}"
    pg_hba:
      - local all postgres peer
      - hostssl meridian meridian all scram-sha-256
      - hostssl all postgres all cert map=nodes
      - hostssl replication replicator all cert map=nodes
    pg_ident:
      - nodes ${common_name} postgres
      - nodes ${common_name} replicator

    parameters:
      meridian.region: "${region}"
      unix_socket_directories: "${paths.sockets}"
      ssl: "on"
      ssl_ca_file: "${paths.ca}"
      ssl_cert_file: "${paths.cert}"
      ssl_key_file: "${paths.key}"
      # The connections of a failed region's agents are closed after a minute, instead of two hours.
      tcp_keepalives_idle: 30
      tcp_keepalives_interval: 10
      tcp_keepalives_count: 3
