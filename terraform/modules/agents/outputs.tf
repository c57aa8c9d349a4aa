output "service" {
  description = "The ECS cluster, service name, task definition and log group of the serving agents, and the service names of the other pools and of the agent groups."
  value = {
    cluster         = aws_ecs_cluster.this.name
    name            = aws_ecs_service.agents["agents"].name
    task_definition = aws_ecs_task_definition.agent["agents"].arn
    log_group       = aws_cloudwatch_log_group.agents.name
    pools           = [for name in keys(var.pools) : aws_ecs_service.agents[name].name]
    agent_groups    = [for name in keys(local.agent_groups) : aws_ecs_service.agents[name].name]
  }
}
