# The agent groups of each region, and their bootstrap names (docs/analytics.md#add-an-agent-group). Nothing here changes the topology or the production
# agents' task definitions, so adding or removing an agent group restarts no other agent.
locals {
  agent_groups = {
    for region in keys(var.regions) : region => {
      for name, group in var.agent_groups : name => {
        read_only   = group.read_only
        cpu         = coalesce(group.cpu, local.agent_cpu)
        memory      = coalesce(group.memory, local.agent_memory)
        min         = group.min
        max         = coalesce(group.max, group.min)
        cpu_percent = group.cpu_target_percent
      } if contains(coalesce(group.regions, [region]), region)
    }
  }

  # Agent groups never use Cloud Map, so their load balancers have the guest ports only if those fit.
  agent_group_ports = { for region, ports in local.kafka_ports : region => local.ports_fit_load_balancer ? ports : local.bootstrap_ports }

  # Each name has one label below the domain, so that the wildcard in the agents' certificates covers it.
  agent_group_hosts = {
    for name in keys(var.agent_groups) : name => {
      for region, groups in local.agent_groups : region => "${name}-${region}.${local.domain}" if can(groups[name])
    }
  }

  agent_group_bootstrap_servers = {
    for name, hosts in local.agent_group_hosts : name => {
      for region, host in hosts : region => {
        for method, port in local.bootstrap_ports : method => join(",", concat(
          ["${host}:${port}"],
          [for other, guest_host in hosts : "${guest_host}:${local.guest_ports[region][method]}" if other != region && local.ports_fit_load_balancer],
        ))
      }
    }
  }
}

resource "aws_route53_record" "agent_group" {
  for_each = merge([
    for region in keys(local.global_regions) : { for name in keys(local.agent_groups[region]) : "${name} in ${region}" => { name = name, region = region } }
  ]...)

  zone_id = aws_route53_zone.this[0].zone_id
  name    = local.agent_group_hosts[each.value.name][each.value.region]
  type    = "A"

  alias {
    name                   = module.network[each.value.region].agent_group_load_balancers[each.value.name].dns_name
    zone_id                = module.network[each.value.region].agent_group_load_balancers[each.value.name].zone_id
    evaluate_target_health = false
  }
}
