mock_provider "cockroach" {}

variables {
  name    = "meridian-orders"
  regions = ["us-east-1", "us-west-2", "eu-west-1"]
  size    = { nodes_per_region = 3, vcpus = 4, storage_gib = 75 }
}

run "is_protected_in_every_region" {
  command = plan

  assert {
    condition     = cockroach_cluster.this.delete_protection && cockroach_cluster.this.backup_config.enabled
    error_message = "The cluster can be deleted, or has no backups."
  }

  assert {
    condition     = cockroach_cluster.this.backup_config.frequency_minutes == 1440 && cockroach_cluster.this.backup_config.retention_days == 2
    error_message = "Backups would keep more inline records than necessary."
  }

  assert {
    condition     = cockroach_cluster.this.regions[*].name == var.regions && alltrue([for region in cockroach_cluster.this.regions : region.node_count == 3])
    error_message = "The cluster does not have three nodes in each region, in the order given."
  }

  assert {
    condition     = cockroach_cluster.this.cockroach_version == "v26.2"
    error_message = "CockroachDB Cloud would choose the version of a new cluster."
  }
}

run "a_cluster_is_created_with_an_earlier_version" {
  plan_options {
    target = [cockroach_cluster.this]
  }

  variables {
    cockroach_version = "v25.4"
    backup_days       = 30
  }
}

run "the_pinned_version_does_not_change_that_cluster" {
  command = plan

  plan_options {
    target = [cockroach_cluster.this]
  }

  assert {
    condition     = cockroach_cluster.this.cockroach_version == "v25.4"
    error_message = "An apply would start a major upgrade of an existing cluster."
  }

  assert {
    condition     = cockroach_cluster.this.backup_config.retention_days == 30
    error_message = "An apply would use up the only change of an existing cluster's retention."
  }
}
