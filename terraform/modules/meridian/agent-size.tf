# The size of a serving agent.

locals {
  # With two vCPUs, worker threads run beside the main thread. The default instance types and a chosen amount of memory may not allow two.
  agent_cpu    = coalesce(var.agent_cpu, var.capacity == "fargate" && var.agent_memory == null ? 2048 : 1024)
  agent_memory = coalesce(var.agent_memory, var.capacity == "fargate" ? max(2048, 2 * local.agent_cpu) : 2048)
}
