# CloudWatch alarms that work without Prometheus. The alerts for quorum, repair and lag are in terraform/dashboards/rules.yaml.

locals {
  services = { for name, service in aws_ecs_service.agents : name => { ClusterName = aws_ecs_cluster.this.name, ServiceName = service.name } }

  # An agent group has no CPU alarm, because a backfill is expected to keep its agents busy.
  agent_group_alarms = {
    for name in keys(var.agent_groups) : "group-${name}-memory" => merge(local.region_alarms.memory, {
      description = "An agent of the agent group ${name} in ${var.region} is near its memory limit. Raise the agent group's memory."
      dimensions  = local.services["group-${name}"]
    })
  }

  alarms = merge(local.region_alarms, local.agent_group_alarms, [
    for name, pool in var.pools : {
      "${name}-cpu" = merge(local.region_alarms.cpu, {
        description = "The pool ${name} in ${var.region} is too busy. Raise its max, or for the role sequence, its cpu."
        dimensions  = local.services[name]
        threshold   = min(95, pool.cpu_percent + 25)
      })
      "${name}-memory" = merge(local.region_alarms.memory, {
        description = "An agent of the pool ${name} in ${var.region} is near its memory limit. Raise the pool's memory."
        dimensions  = local.services[name]
      })
    }
  ]...)

  region_alarms = {
    too-few-agents = {
      description = "Fewer than ${var.scaling.min} agents are running in ${var.region}. Check the ECS service's events, and run meridian status."
      namespace   = "AWS/NetworkELB"
      metric      = "HealthyHostCount"
      dimensions = {
        LoadBalancer = var.foundation.load_balancer_arn_suffix
        TargetGroup  = regex("[^:]*$", values(var.foundation.target_group_arns)[0])
      }
      statistic  = "Maximum"
      comparison = "LessThanThreshold"
      threshold  = var.scaling.min
      minutes    = 3
      no_data    = "breaching"
    }
    cpu = {
      description = "Agents in ${var.region} are too busy to take another region's clients. If agents_max agents run, raise it. If fewer run, check the service's events and the account's vCPU quota."
      namespace   = "AWS/ECS"
      metric      = "CPUUtilization"
      dimensions  = local.services.agents
      statistic   = "Average"
      comparison  = "GreaterThanThreshold"
      threshold   = min(95, var.scaling.cpu_percent + 25)
      minutes     = 15
      no_data     = "notBreaching"
    }
    memory = {
      description = "An agent in ${var.region} is near its memory limit. Raise agent_memory, or lower memory.bytes."
      namespace   = "AWS/ECS"
      metric      = "MemoryUtilization"
      dimensions  = local.services.agents
      statistic   = "Maximum"
      comparison  = "GreaterThanThreshold"
      threshold   = 85
      minutes     = 5
      no_data     = "notBreaching"
    }
    errors = {
      description = "An agent in ${var.region} has logged an error that needs an operator's attention. See ${aws_cloudwatch_log_group.agents.name}."
      namespace   = aws_cloudwatch_log_metric_filter.errors.metric_transformation[0].namespace
      metric      = aws_cloudwatch_log_metric_filter.errors.metric_transformation[0].name
      dimensions  = {}
      statistic   = "Sum"
      comparison  = "GreaterThanThreshold"
      threshold   = 0
      minutes     = 1
      no_data     = "notBreaching"
    }
  }
}

resource "aws_cloudwatch_log_metric_filter" "errors" {
  region         = var.region
  name           = "errors"
  log_group_name = aws_cloudwatch_log_group.agents.name
  pattern        = "{ $.level = \"error\" }"

  metric_transformation {
    namespace = "Meridian/${var.name}"
    name      = "Errors"
    value     = "1"
  }
}

resource "aws_cloudwatch_metric_alarm" "this" {
  for_each = local.alarms

  region              = var.region
  alarm_name          = "${var.name}-${each.key}"
  alarm_description   = each.value.description
  namespace           = each.value.namespace
  metric_name         = each.value.metric
  dimensions          = each.value.dimensions
  statistic           = each.value.statistic
  comparison_operator = each.value.comparison
  threshold           = each.value.threshold
  period              = 60
  evaluation_periods  = each.value.minutes
  treat_missing_data  = each.value.no_data
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = var.tags
}
