# The agents of one region, as one ECS service for each pool and agent group. Nothing here calls IAM, Route 53 or another region, so it can be planned
# and applied while any other region is down. The exception is `cloud_map`: ECS then calls Route 53 in us-east-1 for each task that starts
# or stops.

locals {
  is_on_ec2         = var.instance_type != null
  capacity_provider = local.is_on_ec2 ? aws_ecs_capacity_provider.instances[0].name : "FARGATE"
  subnet_ids        = [for subnet in var.foundation.subnets : subnet.id]
  zone_cidrs        = [for zone, subnet in var.foundation.subnets : "${zone}=${subnet.cidr}"]

  # Without a region, the AWS SDK calls STS in us-east-1 when a mirror assumes a role.
  default_environment = { AWS_REGION = var.region }

  # The pool `agents` serves the production clients, and is the only one behind their load balancer. Its resources have the cluster's name.
  pools = merge(
    { for name, pool in var.pools : name => merge(pool, { full_name = "${var.name}-${name}", flags = [], targets = {} }) },
    { agents = merge(var.scaling, { roles = var.roles, cpu = var.size.cpu, memory = var.size.memory, full_name = var.name, flags = [], targets = local.targets }) },
    local.agent_groups,
  )
  targets = { for name, port in var.bootstrap_ports : name => { port = port, arn = var.foundation.target_group_arns[name] } }

  # An agent group is passed in flags, so that an image of a version without agent groups fails instead of joining the production agents.
  agent_groups = {
    for name, group in var.agent_groups : "group-${name}" => merge(group, {
      roles     = null
      full_name = "${var.name}-group-${name}"
      flags     = concat(["--group", name], group.read_only ? ["--read-only"] : [])
    })
  }

  # Roles and client subnets are passed in variables instead of flags, so that an image of a version without them still starts.
  environments = {
    for name, pool in local.pools : name => merge(
      local.default_environment,
      var.environment,
      { MERIDIAN_TOPOLOGY = var.topology },
      pool.roles == null ? {} : { MERIDIAN_ROLES = join(",", pool.roles) },
      var.sees_client_ips ? { MERIDIAN_CLIENT_SUBNETS = join(",", local.zone_cidrs) } : {},
    )
  }

  # An agent derives its budgets from the memory limit of its container. It cannot see the limit of the task.
  sidecars_memory = sum(concat([0], [for sidecar in local.sidecars : coalesce(try(sidecar.memory, null), try(sidecar.memoryReservation, null), 0)]))
  containers = {
    for name, pool in local.pools : name => merge(local.agent, {
      command     = concat(local.agent.command, pool.flags)
      memory      = pool.memory - local.sidecars_memory
      environment = [for variable, value in local.environments[name] : { name = variable, value = value }]
    })
  }

  agent = {
    name      = "agent"
    image     = var.image
    essential = true
    command = concat(
      ["agent", "--region", var.region, "--log-format", "json"],
      flatten([for zone_cidr in local.zone_cidrs : ["--subnet", zone_cidr]]),
    )
    secrets      = [for name, arn in merge(var.secret_arns, var.foundation.secret_arns) : { name = name, valueFrom = arn }]
    portMappings = [for port in concat(values(var.bootstrap_ports), var.other_ports) : { containerPort = port, hostPort = port, protocol = "tcp" }]

    # Tasks read secrets only when they start.
    dockerLabels = { "meridian.secrets-revision" = var.foundation.secrets_revision }

    user                   = "65532"
    readonlyRootFilesystem = true
    linuxParameters        = { capabilities = { add = [], drop = ["ALL"] } }
    ulimits                = [{ name = "nofile", softLimit = 65535, hardLimit = 65535 }]
    stopTimeout            = 30

    # The first agent of a cluster creates the database schema, which takes minutes across regions. ECS allows at most 300 s here.
    healthCheck = {
      command     = ["CMD", "/usr/local/bin/meridian", "health"]
      interval    = 10
      timeout     = 5
      retries     = 3
      startPeriod = 300
    }

    logConfiguration = {
      logDriver = "awslogs"
      options = {
        awslogs-group         = aws_cloudwatch_log_group.agents.name
        awslogs-region        = var.region
        awslogs-stream-prefix = "agent"
        mode                  = "non-blocking"
      }
    }
  }

  sidecars = [
    for sidecar in [for text in var.sidecars : jsondecode(text)] : merge(sidecar, {
      secrets = concat(try(sidecar.secrets, []), [for name, arn in var.sidecar_secret_arns : { name = name, valueFrom = arn }])
    })
  ]
}

resource "aws_cloudwatch_log_group" "agents" {
  region            = var.region
  name              = "/meridian/${var.name}"
  retention_in_days = var.log_retention_days
  tags              = var.tags
}

resource "aws_ecs_cluster" "this" {
  region = var.region
  name   = var.name
  tags   = var.tags
}

resource "aws_ecs_cluster_capacity_providers" "this" {
  region             = var.region
  cluster_name       = aws_ecs_cluster.this.name
  capacity_providers = distinct(["FARGATE", local.capacity_provider])
}

resource "aws_ecs_task_definition" "agent" {
  for_each = local.pools

  region                   = var.region
  family                   = each.value.full_name
  requires_compatibilities = [local.is_on_ec2 ? "EC2" : "FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = each.value.cpu
  memory                   = each.value.memory
  task_role_arn            = var.foundation.task_role_arn
  execution_role_arn       = var.foundation.execution_role_arn
  container_definitions    = jsonencode(concat([local.containers[each.key]], local.sidecars))
  tags                     = var.tags

  runtime_platform {
    operating_system_family = "LINUX"
    cpu_architecture        = var.size.architecture == "arm64" ? "ARM64" : "X86_64"
  }

  # ECS may still roll back to the old task definition. Terraform also applies this setting to every dependency, so none of them may need a
  # fixed name for both its old and its new instance.
  lifecycle {
    create_before_destroy = true
  }
}

resource "aws_ecs_service" "agents" {
  for_each = local.pools

  region                = var.region
  name                  = each.key
  cluster               = aws_ecs_cluster.this.arn
  task_definition       = aws_ecs_task_definition.agent[each.key].arn
  desired_count         = each.value.min
  wait_for_steady_state = var.wait_for_agents
  force_new_deployment  = true
  propagate_tags        = "SERVICE"
  tags                  = var.tags

  # New agents start serving before the old ones redirect their clients.
  deployment_minimum_healthy_percent = 100
  deployment_maximum_percent         = 200

  # The load balancer's health checks must not stop the first agents while they create the database schema.
  health_check_grace_period_seconds = length(each.value.targets) > 0 ? 600 : null

  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }

  capacity_provider_strategy {
    capacity_provider = local.capacity_provider
    weight            = 1
  }

  network_configuration {
    subnets         = local.subnet_ids
    security_groups = [var.foundation.security_group_id]
  }

  dynamic "load_balancer" {
    for_each = each.value.targets

    content {
      target_group_arn = load_balancer.value.arn
      container_name   = local.agent.name
      container_port   = load_balancer.value.port
    }
  }

  dynamic "service_registries" {
    for_each = each.key == "agents" && var.cloud_map ? [var.foundation.discovery_service_arn] : []

    content {
      registry_arn = service_registries.value
    }
  }

  # Autoscaling manages the number of tasks.
  lifecycle {
    ignore_changes = [desired_count]
  }

  depends_on = [aws_ecs_cluster_capacity_providers.this]
}

resource "aws_appautoscaling_target" "agents" {
  for_each = local.pools

  region             = var.region
  service_namespace  = "ecs"
  scalable_dimension = "ecs:service:DesiredCount"
  resource_id        = "service/${aws_ecs_cluster.this.name}/${aws_ecs_service.agents[each.key].name}"
  min_capacity       = each.value.min
  max_capacity       = each.value.max
}

resource "aws_appautoscaling_policy" "cpu" {
  for_each = local.pools

  region             = var.region
  name               = "${each.value.full_name}-cpu"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = aws_appautoscaling_target.agents[each.key].service_namespace
  scalable_dimension = aws_appautoscaling_target.agents[each.key].scalable_dimension
  resource_id        = aws_appautoscaling_target.agents[each.key].resource_id

  target_tracking_scaling_policy_configuration {
    target_value       = each.value.cpu_percent
    scale_out_cooldown = 60
    scale_in_cooldown  = 900

    predefined_metric_specification {
      predefined_metric_type = "ECSServiceAverageCPUUtilization"
    }
  }
}
