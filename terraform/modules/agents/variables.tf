variable "name" {
  description = "The name of the cluster."
  type        = string
}

variable "region" {
  description = "The AWS region."
  type        = string
}

variable "foundation" {
  description = "The resources that the global state has created for this region."
  type = object({
    subnets                  = map(object({ id = string, cidr = string }))
    security_group_id        = string
    load_balancer_arn_suffix = string
    target_group_arns        = map(string)
    discovery_service_arn    = optional(string)
    task_role_arn            = string
    execution_role_arn       = string
    instance_profile_arn     = optional(string)
    secret_arns              = map(string)
    secrets_revision         = string
  })
}

variable "topology" {
  description = "The contents of the topology file."
  type        = string
}

variable "image" {
  description = "The agents' image."
  type        = string
}

variable "bootstrap_ports" {
  description = "The ports behind the load balancer, by listener name. ECS allows at most five."
  type        = map(number)
}

variable "other_ports" {
  description = "All other ports of an agent."
  type        = list(number)
}

variable "cloud_map" {
  description = "Whether ECS registers agents in the Cloud Map service of `foundation`."
  type        = bool
  default     = true
}

variable "size" {
  description = "The size of each serving agent: CPU units, memory in MiB, and the architecture (`amd64` or `arm64`)."
  type        = object({ cpu = number, memory = number, architecture = string })
}

variable "scaling" {
  description = "The minimum and maximum number of serving agents, and the CPU utilization that autoscaling targets."
  type        = object({ min = number, max = number, cpu_percent = number })
}

variable "roles" {
  description = "The roles of the serving agents. If null, they have all roles."
  type        = list(string)
  default     = null
}

variable "pools" {
  description = "The pools of agents that serve no clients, by the names of their ECS services."
  type        = map(object({ roles = list(string), cpu = number, memory = number, min = number, max = number, cpu_percent = number }))
  default     = {}
}

variable "agent_groups" {
  description = "The agent groups of this region, by name. `targets` has the ports and target groups of each agent group's load balancer, by listener name."
  type = map(object({
    read_only   = bool
    cpu         = number
    memory      = number
    min         = number
    max         = number
    cpu_percent = number
    targets     = map(object({ port = number, arn = string }))
  }))
  default = {}
}

variable "instance_type" {
  description = "The type of the EC2 instances on which agents run. If null, agents run on Fargate."
  type        = string
  default     = null
}

variable "sees_client_ips" {
  description = "Whether the load balancers preserve the clients' addresses, so that agents can find a client's zone from its subnet."
  type        = bool
  default     = false
}

variable "environment" {
  description = "Additional environment variables for the agents."
  type        = map(string)
  default     = {}
}

variable "secret_arns" {
  description = "Additional environment variables that agents get from Secrets Manager."
  type        = map(string)
  default     = {}
}

variable "sidecars" {
  description = "Additional container definitions for each task, each in JSON."
  type        = list(string)
  default     = []
}

variable "sidecar_secret_arns" {
  description = "Environment variables that every sidecar gets from Secrets Manager."
  type        = map(string)
  default     = {}
}

variable "log_retention_days" {
  description = "The number of days for which logs are kept."
  type        = number
}

variable "alarm_actions" {
  description = "The ARNs that are notified of alarms."
  type        = list(string)
  default     = []
}

variable "wait_for_agents" {
  description = "Whether `terraform apply` waits until the agents are running."
  type        = bool
}

variable "tags" {
  description = "The tags for all resources."
  type        = map(string)
  default     = {}
}
