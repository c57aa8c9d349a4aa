output "bootstrap_servers" {
  description = "`bootstrap.servers` by region and login method. Each list starts with the region's load balancer, followed by the guest addresses that its clients use in other regions during an outage."
  value       = local.bootstrap_servers
}

output "agent_group_bootstrap_servers" {
  description = "`bootstrap.servers` for the clients of each [agent group](#agent-groups), by agent group, region and login method."
  value       = local.agent_group_bootstrap_servers
}

output "client_properties" {
  description = "A properties file for Java clients, Kafka's tools and `meridian`, by region and login method. With `scram`, it authenticates as `admin` with the password in `KAFKA_PASSWORD`. Global state only."
  value = {
    for name in keys(local.global_regions) : name => {
      for method, servers in local.bootstrap_servers[name] : method => templatefile("${path.module}/client.properties.tftpl", {
        bootstrap_servers = servers
        protocol          = local.methods[method].protocol
        ca_certificate    = local.ca_certificate
      })
    }
  }
}

output "ca_certificate" {
  description = "The CA certificate that clients must trust, in PEM format. Global state only."
  value       = local.ca_certificate
}

output "admin_password_command" {
  description = "A command that prints the initial password of the user `admin`. Global state only."
  value       = local.is_global ? "aws secretsmanager get-secret-value --region ${local.secrets_region} --secret-id ${aws_secretsmanager_secret.this["ADMIN_PASSWORD"].arn} --query SecretString --output text" : null
}

output "admin_password_arn" {
  description = "The secret with the initial password of the user `admin`, in `secrets_region`. Global state only."
  value       = local.is_global ? aws_secretsmanager_secret.this["ADMIN_PASSWORD"].arn : null
}

output "http_token_command" {
  description = "A command that prints the token for the status page and `/metrics`. Global state only."
  value       = local.is_global ? "aws secretsmanager get-secret-value --region ${local.secrets_region} --secret-id ${aws_secretsmanager_secret.this["HTTP_TOKEN"].arn} --query SecretString --output text" : null
}

output "topology" {
  description = "The contents of the topology file, for `meridian cost` and other commands."
  value       = local.topology

  precondition {
    condition     = var.require_http_token != null || local.requires_http_token
    error_message = "This cluster's status page and metrics need no token, and they show the names of topics and groups. Set require_http_token = false to keep them open. Once your collectors have the token from the output http_token_command, set it to true."
  }
}

output "networks" {
  description = "The VPC, subnets and route tables of each region, for use by your applications. Global state only."
  value = {
    for name, network in module.network : name => {
      vpc_id          = network.vpc_id
      cidr            = local.cidrs[name]
      subnet_ids      = { for zone, subnet in network.subnets : zone => subnet.id }
      route_table_ids = values(network.route_table_ids)
    }
  }
}

output "bucket_arns" {
  description = "The ARNs of the S3 buckets, keyed by their names in the topology. Global state only."
  value       = { for name, bucket in module.bucket : name => bucket.arn }
}

output "services" {
  description = "The ECS cluster, service name, task definition and log group of the serving agents, and the service names of the other pools and of the agent groups, for each region in this state."
  value       = { for name, agents in module.agents : name => agents.service }
}

output "agent_role_name" {
  description = "The name of the agents' IAM role, for use in the trust policies of other clouds and of your own KMS keys. Global state only."
  value       = try(aws_iam_role.this["agent"].name, null)
}

output "execution_role_arn" {
  description = "The IAM role with which ECS starts tasks. It can pull from the repository of `image`, read the agents' secrets, and write to their log groups. Global state only."
  value       = try(aws_iam_role.this["execution"].arn, null)
}

output "prometheus_rules" {
  description = "[Alerts](../../dashboards) for Prometheus, as YAML."
  value       = file("${path.module}/../../dashboards/rules.yaml")
}

output "grafana_dashboards" {
  description = "[Dashboards](../../dashboards) for Grafana, as JSON by name."
  value       = { for name in fileset("${path.module}/../../dashboards", "*.json") : trimsuffix(name, ".json") => file("${path.module}/../../dashboards/${name}") }
}
