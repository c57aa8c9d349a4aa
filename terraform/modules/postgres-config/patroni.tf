# The configuration of Patroni and PostgreSQL on each node. docs/deployment.md#set-up-postgresql-with-patroni explains the settings that
# make a failover safe.

locals {
  # Patroni stores these settings in etcd when it creates the database. Later changes need `patronictl edit-config`.
  cluster_settings = {
    synchronous_mode        = "quorum"
    synchronous_mode_strict = true
    ttl                     = 20
    loop_wait               = 2
    retry_timeout           = 5

    # The quorum already protects every acknowledged commit. The default of 1 MiB would prevent any promotion after a burst of WAL.
    maximum_lag_on_failover = 1099511627776

    # The primary keeps the WAL for an unavailable region for a week, or until the WAL takes a quarter of the disk.
    member_slots_ttl = 7 * 24 * 3600

    postgresql = {
      use_pg_rewind                           = true
      remove_data_directory_on_rewind_failure = true
      parameters = {
        max_slot_wal_keep_size = "${var.disk_gib * 1024 / 4}MB"
        # This is enough for 60 agents (docs/reference/databases.md#connections).
        max_connections = 1000
      }
    }
  }

  bootstrap = {
    dcs            = local.cluster_settings
    initdb         = ["data-checksums", { encoding = "UTF8" }, { locale = "C" }]
    post_bootstrap = "/opt/meridian/create_database.sh"
  }

  node_login = { sslmode = "verify-ca", sslrootcert = local.paths.ca, sslcert = local.paths.cert, sslkey = local.paths.key }

  patroni = {
    for region, node in var.nodes : region => merge(
      # Only a node that has this section can create the database.
      { for section in region == var.founder ? ["bootstrap"] : [] : section => local.bootstrap },
      {
        scope    = var.name
        name     = region
        watchdog = { mode = "required", device = "/dev/watchdog" }

        etcd3 = {
          protocol = "https"
          hosts    = [for each in var.nodes : "${each.address}:${local.ports.etcd}"]
          cacert   = local.paths.ca
          cert     = local.paths.cert
          key      = local.paths.key
        }

        restapi = {
          listen          = "${node.address}:${local.ports.patroni}"
          connect_address = "${node.address}:${local.ports.patroni}"
          verify_client   = "required"
          cafile          = local.paths.ca
          certfile        = local.paths.cert
          keyfile         = local.paths.key
        }
        ctl = { cacert = local.paths.ca, certfile = local.paths.cert, keyfile = local.paths.key }

        postgresql = {
          listen          = "${node.address}:${local.ports.postgres}"
          connect_address = "${node.address}:${local.ports.postgres}"
          use_unix_socket = true
          data_dir        = local.paths.postgres
          bin_dir         = "/opt/meridian/postgresql"
          pgpass          = "/var/lib/meridian/pgpass"
          basebackup      = { checkpoint = "fast" }

          authentication = {
            superuser   = merge(local.node_login, { username = "postgres" })
            replication = merge(local.node_login, { username = "replicator" })
          }
          pg_hba = [
            "local all postgres peer",
            "hostssl meridian meridian all scram-sha-256",
            "hostssl all postgres all cert map=nodes",
            "hostssl replication replicator all cert map=nodes",
          ]
          pg_ident = [for user in ["postgres", "replicator"] : "nodes ${local.node_common_name} ${user}"]

          parameters = {
            "meridian.region"       = region
            unix_socket_directories = "/var/lib/meridian"
            ssl                     = "on"
            ssl_ca_file             = local.paths.ca
            ssl_cert_file           = local.paths.cert
            ssl_key_file            = local.paths.key
            # The connections of a failed region's agents are closed after a minute, instead of two hours.
            tcp_keepalives_idle     = 30
            tcp_keepalives_interval = 10
            tcp_keepalives_count    = 3
          }
        }
      },
    )
  }
}
