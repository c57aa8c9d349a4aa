# The configuration and the start-up script of each database node. Nothing here depends on AWS's provider, so the outage test
# (test/system/outages) applies this module and runs the result.

locals {
  ports = { postgres = 5432, patroni = 8008, etcd = 2379, etcd_peers = 2380, empty_disk = 2381 }

  paths = {
    ca       = "/etc/meridian/secrets/ca.crt"
    cert     = "/etc/meridian/secrets/node.crt"
    key      = "/etc/meridian/secrets/node.key"
    secrets  = "/etc/meridian/secrets"
    etcd     = "/var/lib/meridian/etcd"
    postgres = "/var/lib/meridian/postgres"
    reporter = "/var/lib/meridian/journal.cursor"
  }

  files = {
    for region, node in var.nodes : region => merge(
      { for name in fileset("${path.module}/node", "*.{py,sh}") : "/opt/meridian/${name}" => file("${path.module}/node/${name}") },
      { for name in fileset("${path.module}/node", "*.{service,timer}") : "/etc/systemd/system/${name}" => file("${path.module}/node/${name}") },
      {
        "/etc/meridian/patroni/10-cluster.yml" = yamlencode(local.patroni[region])
        "/etc/meridian/node.json" = jsonencode(merge(node, {
          region     = region
          founder    = var.founder
          addresses  = { for other, each in var.nodes : other => each.address }
          ports      = local.ports
          paths      = local.paths
          etcd_flags = local.etcd_flags[region]

          cluster_settings = { maximum_lag_on_failover = local.cluster_settings.maximum_lag_on_failover }
        }))
      },
    )
  }

  start_scripts = { for region, files in local.files : region => templatefile("${path.module}/start.sh.tftpl", { files = files }) }
}
