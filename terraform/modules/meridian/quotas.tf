# Warns when a region's vCPU quota would stop autoscaling or a deployment. A new account has 6 vCPUs on Fargate.

locals {
  vcpu_quota = {
    fargate = { service = "fargate", code = "L-3032A538" }
    ec2     = { service = "ec2", code = "L-1216C47A" }
  }[var.capacity]

  # The default instance types have two vCPUs and run one agent. During a deployment, old and new agents run at the same time.
  vcpus_min = var.capacity == "ec2" ? 2 : 0
  needed_vcpus = {
    for name, region in local.own_regions : name => 2 * sum(concat(
      [region.agents_max * max(local.agent_cpu / 1024, local.vcpus_min)],
      [for pool in local.pools[name] : pool.max * max(pool.cpu / 1024, local.vcpus_min)],
      [for group in local.agent_groups[name] : group.max * max(group.cpu / 1024, local.vcpus_min)],
    ))
  }

  quota_shortages = [
    for name, quota in data.aws_servicequotas_service_quota.vcpus : "${name} allows ${quota.value} and needs ${local.needed_vcpus[name]}"
    if quota.value < local.needed_vcpus[name]
  ]
}

# This is outside the check block, where it could not have for_each and would make every plan report a change.
data "aws_servicequotas_service_quota" "vcpus" {
  for_each = { for name, region in local.own_regions : name => region if local.checks_quotas }

  region       = each.key
  service_code = local.vcpu_quota.service
  quota_code   = local.vcpu_quota.code
}

check "vcpu_quota" {
  assert {
    condition     = length(local.quota_shortages) == 0
    error_message = "The vCPU quota is too low to deploy agents_max agents, the pools and the agent groups: ${join(", ", local.quota_shortages)}. Lower agents_max, or run: aws service-quotas request-service-quota-increase --region REGION --service-code ${local.vcpu_quota.service} --quota-code ${local.vcpu_quota.code} --desired-value VCPUS"
  }
}
