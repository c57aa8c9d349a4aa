variable "name" {
  description = "The name of the cluster."
  type        = string
}

variable "region" {
  description = "The AWS region."
  type        = string
}

variable "zones" {
  description = "The zone IDs, each of which gets a subnet."
  type        = list(string)
}

variable "cidr" {
  description = "The CIDR block of the VPC."
  type        = string
}

variable "existing" {
  description = "An existing VPC to use instead of a new one."
  type = object({
    vpc_id            = string
    subnet_ids        = map(string)
    route_table_ids   = list(string)
    gateway_endpoints = bool
  })
  default = null
}

variable "gateway_services" {
  description = "The services that get a gateway endpoint: `s3` and `s3express`."
  type        = set(string)
}

variable "interface_services" {
  description = "The services that get an interface endpoint in a new VPC without NAT gateways."
  type        = set(string)
}

variable "extra_interface_services" {
  description = "The services that get an interface endpoint in a new VPC, with or without NAT gateways."
  type        = set(string)
  default     = []
}

variable "nat_gateways" {
  description = "Whether a new VPC gets a NAT gateway in each zone."
  type        = bool
}

variable "bootstrap_ports" {
  description = "The ports of the load balancer, by listener name."
  type        = map(number)
}

variable "agent_group_ports" {
  description = "For each agent group, the ports of its load balancer, by listener name."
  type        = map(map(number))
  default     = {}
}

variable "preserve_client_ip" {
  description = "Whether agents see a client's own address on connections through a load balancer. Null leaves the target groups as they are."
  type        = bool
  default     = null
}

variable "ports" {
  description = "An agent's ports: the range for Kafka clients, the peer port and the HTTP port."
  type        = object({ kafka_first = number, kafka_last = number, peer = number, http = number })
}

variable "cidrs" {
  description = "The CIDR blocks that may connect: `clients` to the Kafka ports, `agents` to the peer port, and `operators` to the HTTP port."
  type        = object({ clients = set(string), agents = set(string), operators = set(string) })
}

variable "discovery_domain" {
  description = "The Cloud Map domain in which the name `all` resolves to the region's agents. If null, nothing is created in Cloud Map."
  type        = string
  default     = null
}

variable "tags" {
  description = "The tags for all resources."
  type        = map(string)
  default     = {}
}
