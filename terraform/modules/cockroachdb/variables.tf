variable "name" {
  description = "The name of the cluster in CockroachDB Cloud, with 6 to 20 characters."
  type        = string
}

variable "regions" {
  description = "The AWS regions. Append new regions at the end."
  type        = list(string)
}

variable "size" {
  description = "The number of nodes in each region, and the vCPUs and storage of each node."
  type        = object({ nodes_per_region = number, vcpus = number, storage_gib = number })
}

variable "cockroach_version" {
  description = "The major version of a new cluster. An existing cluster keeps its version: upgrade it in the CockroachDB Cloud console."
  type        = string
  default     = "v26.2"
  nullable    = false
}

variable "backup_minutes" {
  description = "The time between two backups."
  type        = number
  default     = 1440
  nullable    = false
}

variable "backup_days" {
  description = "How long a new cluster keeps its backups. An existing cluster keeps its value: change it in the CockroachDB Cloud console."
  type        = number
  default     = 2
  nullable    = false
}
