# Defaults that depend on when a cluster was created.
#
# A new cluster gets the current defaults. An existing cluster keeps an earlier default if the change needs an operator's help, and
# each plan warns or fails until the input is set. The global state records the version and passes it to the regions in the foundation.
#
#   version 1: guests bootstrap through Cloud Map, the HTTP port needs no token, and quotas are not read
#   version 2: guests bootstrap through the load balancer, the HTTP port needs a token, and quotas are read
#   version 3: the load balancers also preserve the clients' addresses, from which agents find each client's zone

locals {
  current_defaults_version = 3

  cluster_record   = local.is_global ? terraform_data.first.input : null
  defaults_version = try(local.cluster_record.defaults_version, jsondecode(data.aws_ssm_parameter.foundation[var.state].insecure_value).defaults_version, 1)

  # A single state leaves Cloud Map in one apply. With separate states, the global state would delete it while the regions still use it.
  keeps_cloud_map     = local.defaults_version < 2 && var.state != "all" && length(var.regions) > 1
  uses_cloud_map      = coalesce(var.cloud_map, local.keeps_cloud_map || !local.ports_fit_load_balancer)
  requires_http_token = coalesce(var.require_http_token, local.defaults_version >= 2)
  checks_quotas       = coalesce(var.check_quotas, local.defaults_version >= 2)
  preserves_client_ip = coalesce(var.preserve_client_ip, local.defaults_version >= 3)
}

check "earlier_defaults" {
  assert {
    condition     = var.cloud_map != null || !local.keeps_cloud_map || !local.ports_fit_load_balancer
    error_message = "This cluster still uses Cloud Map, so agents in every region depend on Route 53's API in us-east-1. Apply the global state first. Then set cloud_map = false, apply each region, and apply the global state again."
  }

  assert {
    condition     = var.check_quotas != null || local.checks_quotas
    error_message = "This cluster's vCPU quotas are not checked, so autoscaling may stop before agents_max. Allow Terraform servicequotas:GetServiceQuota and servicequotas:GetAWSDefaultServiceQuota, then set check_quotas = true."
  }

  assert {
    condition     = var.preserve_client_ip != null || local.preserves_client_ip
    error_message = "This cluster's agents do not find a client's zone from its address, so records cross zones. Check that no ACL names a load balancer's address, then set preserve_client_ip = true. Until then, leave leader.spread.by.address off, because it can reorder the records of producers without idempotence."
  }
}
