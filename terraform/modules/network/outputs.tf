output "vpc_id" {
  description = "The ID of the VPC."
  value       = local.vpc_id
}

output "subnets" {
  description = "The ID and CIDR block of the agents' subnet in each zone."
  value       = local.subnets
}

output "route_table_ids" {
  description = "The route tables of the agents' subnets, with keys that are known at plan time."
  value       = local.route_table_ids
}

output "security_group_ids" {
  description = "The IDs of the security groups `agents`, `bootstrap` and `endpoints`."
  value       = { for name, group in aws_security_group.this : name => group.id }
}

output "load_balancer" {
  description = "The bootstrap load balancer, with its target groups by listener name."
  value = {
    dns_name      = aws_lb.bootstrap.dns_name
    zone_id       = aws_lb.bootstrap.zone_id
    arn_suffix    = aws_lb.bootstrap.arn_suffix
    target_groups = { for name, group in aws_lb_target_group.bootstrap : name => group.arn }
  }
}

output "agent_group_load_balancers" {
  description = "The load balancer of each agent group, with its target groups by listener name."
  value = {
    for group, balancer in aws_lb.agent_group : group => {
      dns_name      = balancer.dns_name
      zone_id       = balancer.zone_id
      target_groups = { for name in keys(var.agent_group_ports[group]) : name => aws_lb_target_group.agent_group["${group} ${name}"].arn }
    }
  }
}

output "discovery" {
  description = "The Cloud Map service in which agents are registered, and its hosted zone. Both are null without `discovery_domain`."
  value = {
    service_arn    = one(aws_service_discovery_service.agents[*].arn)
    hosted_zone_id = one(aws_service_discovery_private_dns_namespace.agents[*].hosted_zone)
  }
}
