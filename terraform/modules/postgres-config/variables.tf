variable "name" {
  description = "The name of the cluster."
  type        = string
}

variable "nodes" {
  description = "The three nodes by region: each node's IPv4 address, the secret from which it reads its entry of the output `secrets`, and its log group."
  type        = map(object({ address = string, secret_id = string, log_group = string }))
}

variable "founder" {
  description = "The region whose node creates the database, and is its first primary."
  type        = string
}

variable "disk_gib" {
  description = "The size of each node's disk."
  type        = number
}
