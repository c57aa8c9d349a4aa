# The configuration and the start-up script of each database node. Nothing here depends on AWS's provider, so the outage test
# (test/system/outages) applies this module and runs the result. The values are in settings/.

# Replication needs the same major version on every node, so the state keeps the version with which the database was created.
resource "terraform_data" "postgres_version" {
  input = local.layout.postgres_version

  lifecycle {
    ignore_changes = [input]
  }
}

locals {
  layout = yamldecode(file("${path.module}/settings/layout.yaml"))
  ports  = local.layout.ports

  settings = {
    for region, node in var.nodes : region => yamldecode(templatefile("${path.module}/settings/node.yaml", merge(local.layout, {
      cluster = var.name
      region  = region
      address = node.address
      wal_mib = var.disk_gib * 1024 / 4
      patroni = regex("patroni==(\\S+)", file("${path.module}/node/requirements.txt"))[0]
    })))
  }

  patroni = {
    for region, settings in local.settings : region => merge(settings.patroni, { for name in ["bootstrap"] : name => settings[name] if region == var.founder })
  }

  files = {
    for region, node in var.nodes : region => merge(
      { for name in fileset("${path.module}/node", "*.{py,sh,txt}") : "/opt/meridian/${name}" => file("${path.module}/node/${name}") },
      { for name in fileset("${path.module}/node", "*.{service,timer}") : "/etc/systemd/system/${name}" => file("${path.module}/node/${name}") },
      {
        "/opt/meridian/postgres-version.txt"   = tostring(terraform_data.postgres_version.input)
        "/etc/meridian/patroni/10-cluster.yml" = yamlencode(local.patroni[region])
        "/etc/meridian/node.json" = jsonencode(merge(node, {
          scope      = var.name
          region     = region
          founder    = var.founder
          addresses  = { for other, each in var.nodes : other => each.address }
          ports      = local.ports
          paths      = local.layout.paths
          etcd_flags = local.settings[region].etcd

          early_failover_seconds = local.settings[region].bootstrap.dcs.postgresql.parameters["meridian.failover_seconds"]
          cluster_settings       = { for name in ["maximum_lag_on_failover", "check_timeline"] : name => local.settings[region].bootstrap.dcs[name] }
        }))
      },
    )
  }

  start_scripts = { for region, files in local.files : region => templatefile("${path.module}/start.sh.tftpl", { files = files, region = region }) }
}
