# The metadata database in CockroachDB Cloud. It accepts no connections from the internet. Agents connect through PrivateLink.

resource "cockroach_cluster" "this" {
  name              = var.name
  cloud_provider    = "AWS"
  plan              = "ADVANCED"
  cockroach_version = var.cockroach_version
  delete_protection = true
  regions           = [for region in var.regions : { name = region, node_count = var.size.nodes_per_region }]

  dedicated = {
    num_virtual_cpus = var.size.vcpus
    storage_gib      = var.size.storage_gib
  }

  # Backups contain the inline records of the last 15 minutes, whatever their topics' retention.
  backup_config = {
    enabled           = true
    frequency_minutes = var.backup_minutes
    retention_days    = var.backup_days
  }

  # The version applies only to a new cluster. Otherwise a new default here would start a major upgrade, or attempt a downgrade. The same
  # holds for the retention, because CockroachDB Cloud accepts only one change of it.
  lifecycle {
    prevent_destroy = true
    ignore_changes  = [name, cockroach_version, backup_config.retention_days]
  }
}

resource "cockroach_database" "this" {
  cluster_id = cockroach_cluster.this.id
  name       = "meridian"

  lifecycle {
    prevent_destroy = true
  }
}

# The password is stored in the state, because the provider has no write-only password.
resource "random_password" "user" {
  length  = 40
  special = false
}

resource "cockroach_sql_user" "this" {
  cluster_id = cockroach_cluster.this.id
  name       = "meridian"
  password   = random_password.user.result
}

data "cockroach_cluster_cert" "this" {
  id = cockroach_cluster.this.id

  # The provider accepts any response as the certificate, even an error page.
  lifecycle {
    postcondition {
      condition     = strcontains(self.cert, "-----BEGIN CERTIFICATE-----")
      error_message = "CockroachDB Cloud did not return the cluster's certificate. Try again."
    }
  }
}

resource "terraform_data" "regions" {
  input = var.regions
}

resource "cockroach_private_endpoint_services" "this" {
  cluster_id = cockroach_cluster.this.id

  # Recreating this resource adds the service for a new region, and leaves the existing services unchanged.
  lifecycle {
    replace_triggered_by = [terraform_data.regions]
  }
}
