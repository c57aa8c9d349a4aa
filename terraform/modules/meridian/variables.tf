# All input validations are in this file and need no provider, so invalid input is rejected before any call to AWS.

variable "name" {
  description = "The name of the cluster and its resources. It cannot be changed later."
  type        = string
  nullable    = false

  validation {
    condition     = can(regex("^[a-z][a-z0-9]*(-[a-z0-9]+)*$", var.name)) && length(var.name) <= 20 && !startswith(var.name, "internal-")
    error_message = "name must have at most 20 lowercase letters, digits and single dashes. It must start with a letter, and must not start with \"internal-\", because buckets and load balancers are named after it."
  }
}

variable "image" {
  description = "The agents' [image](../../image). `{region}` is replaced with each agent's region, so that agents pull from a registry in their own region."
  type        = string
  nullable    = false

  validation {
    condition     = can(regex("^\\S+[:@][^/\\s]+$", var.image)) && !endswith(var.image, ":latest")
    error_message = "image needs a digest, or a tag other than latest. Otherwise autoscaling could start a version that you did not choose."
  }

  validation {
    condition = var.nat_gateways || alltrue([
      for name, region in var.regions :
      region.existing_network != null || can(regex("^\\d{12}\\.dkr\\.ecr\\.${name}\\.amazonaws\\.com/", replace(var.image, "{region}", name)))
    ])
    error_message = "Agents cannot pull this image: without NAT gateways, they can reach only ECR in their own region. Use ACCOUNT.dkr.ecr.{region}.amazonaws.com/meridian:TAG, or set nat_gateways = true."
  }
}

variable "regions" {
  description = "Three or more AWS regions, or one region with `express_zones`. See [the fields of a region](#regions)."
  type = map(object({
    number         = number
    zones          = list(string)
    cidr           = optional(string)
    bucket_name    = optional(string)
    kms_key_arn    = optional(string)
    express_zones  = optional(list(string), [])
    database_url   = optional(string)
    agents_min     = optional(number, 2)
    agents_max     = optional(number, 12)
    client_vpc_ids = optional(list(string), [])
    alarm_actions  = optional(list(string), [])
    secret_arns    = optional(map(string), {})
    existing_network = optional(object({
      vpc_id            = string
      subnet_ids        = map(string)
      route_table_ids   = optional(list(string), [])
      gateway_endpoints = optional(bool, false)
    }))
  }))
  nullable = false

  validation {
    condition     = length(var.regions) >= 3 || (length(var.regions) == 1 && length(flatten(values(var.regions)[*].express_zones)) > 0)
    error_message = "regions has ${length(var.regions)}, but a cluster needs three to survive the loss of one, because both the buckets and the database need a majority. Add regions, or use a single region with three express_zones."
  }

  validation {
    condition     = alltrue([for name in keys(var.regions) : can(regex("^[a-z]{2}(-[a-z]+)+-\\d$", name))])
    error_message = "The keys of regions must be AWS regions, such as us-east-1. Regions of other clouds belong in other_buckets."
  }

  validation {
    condition     = length(setintersection(values(var.regions)[*].number, range(1, 10))) == length(var.regions)
    error_message = "Each region needs a unique number from 1 to 9, which determines its addresses and the ports for its clients."
  }

  validation {
    condition     = alltrue([for region in var.regions : length(distinct(region.zones)) == length(region.zones) && length(region.zones) >= 2])
    error_message = "Each region needs two or more different zones, so that it survives the loss of a zone."
  }

  validation {
    condition     = alltrue(flatten([for name, region in var.regions : [for zone in region.zones : can(regex("^${replace(name, local.region_to_zone.pattern, local.region_to_zone.kept)}-az[1-9]$", zone))]]))
    error_message = "zones must be zone IDs in their own region, such as use1-az1 in us-east-1. Zone names such as us-east-1a differ between accounts. To list the IDs, run aws ec2 describe-availability-zones."
  }

  validation {
    condition     = alltrue(flatten([for name, region in var.regions : [for zone in region.express_zones : can(regex("^${replace(name, local.region_to_zone.pattern, local.region_to_zone.kept)}-az[1-9]$", zone))]]))
    error_message = "express_zones has a zone of another region, but an S3 Express bucket must be in a zone of its own region. Use IDs such as use1-az4 in us-east-1."
  }

  validation {
    condition     = alltrue([for region in var.regions : length(region.express_zones) == 0 || length(var.regions) == 1])
    error_message = "express_zones applies only to a single-region cluster. With several regions, every write waits for a remote bucket anyway. Remove express_zones."
  }

  validation {
    condition     = alltrue([for region in var.regions : length(region.express_zones) == 0 || (length(region.express_zones) >= 3 && length(distinct(region.express_zones)) == length(region.express_zones))])
    error_message = "express_zones needs three or more different zones to survive the loss of one."
  }

  validation {
    condition     = length(distinct([for name, region in var.regions : coalesce(region.bucket_name, "${name}.")])) == length(var.regions)
    error_message = "Two regions have the same bucket_name, so one bucket would count twice in the quorum. Give each region its own bucket."
  }

  validation {
    condition     = alltrue([for name in compact(values(var.regions)[*].bucket_name) : can(regex("^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$", name))])
    error_message = "A bucket_name must have 3 to 63 lowercase letters, digits and dashes, and must not start or end with a dash."
  }

  validation {
    condition     = alltrue([for name, region in var.regions : region.kms_key_arn == null || can(regex("^arn:[a-z-]+:kms:${name}:\\d{12}:key/", region.kms_key_arn))])
    error_message = "A kms_key_arn must be the ARN of a key in the bucket's own region, not an alias."
  }

  validation {
    condition     = alltrue([for cidr in compact(values(var.regions)[*].cidr) : can(cidrnetmask(cidr)) && try(cidrsubnet(cidr, 0, 0) == cidr, false)])
    error_message = "A cidr must be an IPv4 CIDR block, such as 10.201.0.0/16."
  }

  validation {
    condition     = alltrue([for region in var.regions : region.existing_network != null || region.cidr == null || can(regex("/(1[6-9]|20)$", region.cidr))])
    error_message = "The cidr of a new network must be from /16 to /20, because each zone gets one sixteenth of it."
  }

  # Two networks overlap if they are equal within the shorter prefix.
  validation {
    condition = alltrue(flatten([
      for name, region in var.regions : [
        for other_name, other in var.regions : [
          for pair in [[for each in [region, other] : split("/", coalesce(each.cidr, format(local.default_cidr, 200 + floor(each.number))))]] :
          try(length(distinct([for network in pair : cidrhost("${network[0]}/${min(pair[0][1], pair[1][1])}", 0)])) == 2, true)
        ] if other_name != name
      ]
    ]))
    error_message = "The addresses of two regions overlap, so their agents could not reach each other. Change a cidr: by default it is 10.201.0.0/16 for number 1, and so on."
  }

  validation {
    condition     = alltrue([for region in var.regions : region.existing_network == null || region.cidr != null])
    error_message = "A region with existing_network needs cidr, the CIDR block of that VPC."
  }

  validation {
    condition     = alltrue([for region in var.regions : try(toset(keys(region.existing_network.subnet_ids)) == toset(region.zones), true)])
    error_message = "existing_network.subnet_ids needs one subnet for each of the region's zones, with the zone as its key."
  }

  validation {
    condition     = alltrue([for region in var.regions : try(length(region.existing_network.route_table_ids) > 0 || !(region.existing_network.gateway_endpoints || (var.peering && length(var.regions) > 1)), true)])
    error_message = "existing_network.route_table_ids is empty, but peering and gateway endpoints need routes. List the subnets' route tables, or disable both features."
  }

  validation {
    condition     = alltrue([for region in var.regions : region.agents_min >= 1 && region.agents_max >= region.agents_min])
    error_message = "agents_min must be at least 1, and agents_max must be at least agents_min. To take a region out of service, use meridian region drain."
  }

  validation {
    condition     = var.existing_database_url != null || alltrue([for region in var.regions : region.database_url == null])
    error_message = "A region's database_url is an additional endpoint for the database in existing_database_url. Set existing_database_url too."
  }

  validation {
    condition     = alltrue([for region in var.regions : region.database_url == null || (can(regex(local.database_url, region.database_url)) && !can(regex("[?&]password=", region.database_url)))])
    error_message = "A database_url must be postgres://USER@HOST/DATABASE without a password, which would be stored in the state. Pass the password as existing_database_password."
  }
}

variable "home_region" {
  description = "The preferred region for the sequencer and the database's leaders. Choose the region that produces the most. By default, the initial home region also holds the primary copies of the secrets."
  type        = string
  nullable    = false

  validation {
    condition     = contains(keys(var.regions), var.home_region)
    error_message = "home_region must be one of the regions: ${join(", ", keys(var.regions))}."
  }
}

variable "secondary_region" {
  description = "The region to which the sequencer and CockroachDB's leases move while the home region is down. Choose the region nearest to the home region. If null, any region may take over. The image must support `metadata.secondary`."
  type        = string
  default     = null

  validation {
    condition     = var.secondary_region == null || anytrue([for name in keys(var.regions) : name == var.secondary_region && name != var.home_region])
    error_message = "secondary_region must be one of the regions other than home_region."
  }
}

variable "state" {
  description = "The part of the cluster that this Terraform state manages: `all`, `global`, or the name of a region. See [One state for each region](../../../docs/deployment.md#use-one-terraform-state-for-each-region)."
  type        = string
  default     = "all"
  nullable    = false

  validation {
    condition     = contains(concat(["all", "global"], keys(var.regions)), var.state)
    error_message = "state must be all, global, or one of the regions: ${join(", ", keys(var.regions))}."
  }
}

# --- quorum ----------------------------------------------------------------------------------------------------------

variable "other_buckets" {
  description = "Buckets in other clouds that join the quorum, by name. Each needs its own region. Take `url` and `credential_field` from the outputs of [bucket-gcp](../bucket-gcp) or [bucket-azure](../bucket-azure)."
  type        = map(object({ region = string, url = string, credential_field = string }))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name, bucket in var.other_buckets : can(regex("^[a-z][a-z0-9]{0,31}$", name)) && can(regex("^[a-z][a-z0-9-]{0,62}[a-z0-9]$", bucket.region))])
    error_message = "Names of other_buckets must be lowercase letters and digits, such as google. Their regions may also contain dashes."
  }

  validation {
    condition     = length(distinct(concat(keys(var.regions), values(var.other_buckets)[*].region))) == length(var.regions) + length(var.other_buckets)
    error_message = "Each of other_buckets needs a region of its own, such as gcp-us-central1, because two buckets in one region count as one."
  }

  validation {
    condition     = length(distinct(values(var.other_buckets)[*].url)) == length(var.other_buckets)
    error_message = "Two of other_buckets have the same url, and one bucket would count twice in the quorum."
  }

  validation {
    condition     = alltrue([for bucket in var.other_buckets : contains(lookup({ "gs://" = ["json"], "az://" = ["accountKey", "sasToken", "connectionString"] }, substr(bucket.url, 0, 5), []), bucket.credential_field)])
    error_message = "Each of other_buckets needs a gs:// url with the credential_field json, or an az:// url with accountKey, sasToken or connectionString."
  }

  validation {
    condition     = length(var.other_buckets) == 0 || !local.is_express
    error_message = "other_buckets cannot join a quorum of S3 Express zones."
  }

  validation {
    condition     = length(var.other_buckets) == 0 || var.nat_gateways || alltrue([for region in var.regions : region.existing_network != null])
    error_message = "Agents cannot reach other_buckets, because other clouds need IPv4. Set nat_gateways = true."
  }
}

variable "other_bucket_credentials" {
  description = "The credential for each of `other_buckets`. The credentials are stored in Secrets Manager, not in the state."
  type        = map(string)
  default     = {}
  nullable    = false
  ephemeral   = true
  sensitive   = true

  validation {
    condition     = !local.is_global || length(setsubtract(keys(var.other_buckets), keys(var.other_bucket_credentials))) == 0
    error_message = "other_bucket_credentials needs an entry for each of other_buckets."
  }
}

variable "quorum_writes" {
  description = "The number of buckets that must store a record before it is acknowledged. If null, a majority is required."
  type        = number
  default     = null

  validation {
    condition     = var.quorum_writes == null || coalesce(var.quorum_writes, 0) < local.quorum_size
    error_message = "quorum_writes must be less than the ${local.quorum_size} buckets: otherwise the loss of one stops all writes."
  }

  validation {
    condition     = var.quorum_writes == null || (coalesce(var.quorum_writes, 0) * 2 > local.quorum_size && coalesce(var.quorum_writes, 0) % 1 == 0)
    error_message = "quorum_writes must be a whole number, and a majority of the ${local.quorum_size} buckets. Otherwise a failure could lose acknowledged records."
  }
}

# --- database --------------------------------------------------------------------------------------------------------

variable "cockroachdb" {
  description = "The CockroachDB Cloud cluster, which is created unless `postgres` or `existing_database_url` is set. `version` applies only to a new cluster, and defaults to [the pinned version](../cockroachdb). `backup_minutes` is the time between [backups](../../../docs/deployment.md#backups), and `backup_days` their retention in a new cluster."
  type = object({
    nodes_per_region = optional(number, 3)
    vcpus            = optional(number, 4)
    storage_gib      = optional(number, 75)
    version          = optional(string)
    backup_minutes   = optional(number)
    backup_days      = optional(number, 2)
  })
  default  = {}
  nullable = false

  validation {
    condition     = var.cockroachdb.nodes_per_region >= 3
    error_message = "cockroachdb.nodes_per_region must be at least 3: one for each zone."
  }

  validation {
    condition     = var.cockroachdb.version == null || can(regex("^v\\d+\\.\\d+$", var.cockroachdb.version))
    error_message = "cockroachdb.version must be a major version, such as v26.2."
  }

  validation {
    condition     = contains([5, 10, 15, 30, 60, 240, 1440], coalesce(var.cockroachdb.backup_minutes, 5)) && contains([2, 7, 30, 90, 365], var.cockroachdb.backup_days)
    error_message = "cockroachdb.backup_minutes must be 5, 10, 15, 30, 60, 240 or 1440, and backup_days 2, 7, 30, 90 or 365."
  }
}

variable "postgres" {
  description = "Creates [PostgreSQL on three machines](../../../docs/reference/aws.md#postgresql) instead of CockroachDB Cloud. `{}` selects the defaults. It cannot be set or removed later. See [the fields](#postgresql)."
  type = object({
    regions       = optional(set(string))
    instance_type = optional(string, "t3.medium")
    disk_gib      = optional(number, 75)
    key_names     = optional(map(string), {})
  })
  default = null

  validation {
    condition     = var.postgres == null || var.existing_database_url == null
    error_message = "postgres creates a database, and existing_database_url uses your own. Set only one of them."
  }

  validation {
    condition     = var.postgres == null || length(var.regions) >= 3
    error_message = "postgres needs three regions to survive the loss of one. For a single region, use CockroachDB Cloud, or a Multi-AZ database in existing_database_url."
  }

  validation {
    condition     = var.postgres == null || length(var.regions) < 3 || try(length(var.postgres.regions), length(var.regions)) == 3
    error_message = "postgres.regions must list exactly three regions. With fewer nodes, the database would not survive the loss of a region, and a fourth node would not let it survive the loss of two. Choose from ${join(", ", keys(var.regions))}."
  }

  validation {
    condition     = try(length(setsubtract(var.postgres.regions, keys(var.regions))) == 0, true) && try(length(setsubtract(keys(var.postgres.key_names), keys(var.regions))) == 0, true)
    error_message = "postgres.regions and the keys of postgres.key_names must be keys of regions: ${join(", ", keys(var.regions))}."
  }

  validation {
    condition     = var.postgres == null || var.peering || alltrue([for region in var.regions : region.existing_network != null])
    error_message = "The nodes of postgres cannot reach each other, because a new network has no routes to other regions without peering. Set peering = true, or use an existing_network in every region."
  }

  validation {
    condition     = var.postgres == null || (can(regex("^[a-z][a-z0-9-]+\\.[a-z0-9-]+$", var.postgres.instance_type)) && !can(regex("\\.(nano|micro)$", var.postgres.instance_type)))
    error_message = "postgres.instance_type must be an EC2 instance type with at least 2 GiB of memory, such as t3.small or m7g.large."
  }

  validation {
    condition     = try(var.postgres.disk_gib >= 20 && var.postgres.disk_gib <= 65536 && var.postgres.disk_gib % 1 == 0, true)
    error_message = "postgres.disk_gib must be a whole number from 20 to 65536. The disk also holds the operating system, and the WAL for an unavailable region."
  }
}

variable "existing_database_url" {
  description = "The URL of [your own database](../../../docs/deployment.md#choose-and-prepare-the-database), without the password: `postgres://meridian@HOST/meridian?sslmode=verify-full`. The database must survive the loss of a region."
  type        = string
  default     = null

  validation {
    condition     = var.existing_database_url == null || (can(regex(local.database_url, var.existing_database_url)) && !can(regex("[?&]password=", var.existing_database_url)))
    error_message = "existing_database_url must be postgres://USER@HOST/DATABASE without a password, which would be stored in the state. Pass the password as existing_database_password."
  }
}

variable "existing_database_password" {
  description = "The password for `existing_database_url`, unless the URL has `auth=aws-iam`. It is stored in Secrets Manager, not in the state."
  type        = string
  default     = null
  ephemeral   = true
  sensitive   = true

  validation {
    condition     = var.existing_database_password != null || !(local.is_global && var.existing_database_url != null && local.has_database_password)
    error_message = "existing_database_url needs existing_database_password for every plan and apply, preferably from the environment. Alternatively, add auth=aws-iam to the URL."
  }
}

variable "existing_database_ca_certificate" {
  description = "The CA certificate of your own database in PEM format, if it does not use a public CA."
  type        = string
  default     = null

  validation {
    condition     = var.existing_database_ca_certificate == null || (var.existing_database_url != null && can(regex(local.pem, var.existing_database_ca_certificate)))
    error_message = "existing_database_ca_certificate must be the text of a PEM file, and requires existing_database_url."
  }

  validation {
    condition     = try(length(var.existing_database_ca_certificate), 0) <= 65536
    error_message = "existing_database_ca_certificate must fit the 64 KiB limit of a secret. For RDS, use the bundles of your regions instead of the global bundle."
  }
}

# --- clients ---------------------------------------------------------------------------------------------------------

variable "login_methods" {
  description = "The client listeners: `scram` (SASL over TLS, port 9096), `mtls` (9094) and `plaintext` (9092). With `plaintext`, clients need no authentication, and ACLs are off on all listeners unless `settings` has `acl.mode`. If you use only `mtls`, set `super.users`."
  type        = set(string)
  default     = ["scram"]
  nullable    = false

  validation {
    condition     = length(var.login_methods) > 0 && length(setsubtract(var.login_methods, ["scram", "mtls", "plaintext"])) == 0
    error_message = "login_methods needs one or more of scram, mtls and plaintext."
  }
}

variable "preserve_client_ip" {
  description = "Whether the load balancers [preserve the clients' addresses](../../../docs/reference/aws.md#client-addresses), from which agents find a client's zone. Null means true, except for [older clusters](../../../CHANGELOG.md#clusters-from-an-earlier-version-of-the-module)."
  type        = bool
  default     = null
}

variable "cloud_map" {
  description = "Whether [guest clients bootstrap](../../../docs/reference/aws.md#bootstrap-addresses) through Cloud Map, which depends on us-east-1, instead of the load balancer. If null, Cloud Map is used only if the number of login methods times the number of regions exceeds five."
  type        = bool
  default     = null

  validation {
    condition     = var.cloud_map != false || local.ports_fit_load_balancer
    error_message = "cloud_map cannot be false: these login methods and regions need ${local.kafka_port_count} ports, but ECS allows ${local.target_groups_max} target groups. Use fewer login_methods, or set cloud_map = true."
  }
}

variable "client_ca_certificate" {
  description = "For `mtls`: the CA certificates that sign the clients' certificates, in PEM format."
  type        = string
  default     = null

  validation {
    condition     = !contains(var.login_methods, "mtls") || can(regex(local.pem, var.client_ca_certificate))
    error_message = "The login method mtls needs client_ca_certificate: the text of a PEM file."
  }
}

variable "ca_certificate" {
  description = "A CA certificate for this cluster only, in PEM format. Agents use it to issue their own certificates. If null, the module creates a CA and stores its key in the state."
  type        = string
  default     = null

  validation {
    condition     = var.ca_certificate == null || can(regex(local.pem, var.ca_certificate))
    error_message = "ca_certificate must be the text of a PEM file, such as file(\"ca.crt\")."
  }
}

variable "ca_key" {
  description = "The private key of `ca_certificate`, in PEM format. It is stored in Secrets Manager, not in the state."
  type        = string
  default     = null
  ephemeral   = true
  sensitive   = true

  validation {
    condition     = !local.is_global || (var.ca_key == null) == (var.ca_certificate == null)
    error_message = "ca_certificate and ca_key must be set together, for every plan and apply."
  }
}

variable "secrets_region" {
  description = "The region with the primary copies of the secrets. Null means the initial home region. It can change only when you [replace a lost region](../../../docs/reference/aws.md#replace-a-lost-region)."
  type        = string
  default     = null

  validation {
    condition     = var.secrets_region == null || can(regex("^[a-z]{2}(-[a-z]+)+-\\d$", var.secrets_region))
    error_message = "secrets_region must be an AWS region, such as us-east-1."
  }
}

variable "secrets_version" {
  description = "Increase this number to store new values of `existing_database_password` and `other_bucket_credentials` and restart the agents. Terraform cannot detect that those values have changed."
  type        = number
  default     = 1
  nullable    = false
}

variable "require_http_token" {
  description = "Whether the status page and `/metrics` require [the HTTP token](../../../docs/reference/aws.md#the-http-token). Null means true, and is an error for [older clusters](../../../CHANGELOG.md#clusters-from-an-earlier-version-of-the-module)."
  type        = bool
  default     = null
}

variable "http_token" {
  description = "Your own HTTP token, or two tokens on separate lines during a rotation. If null, the module generates one. It is stored in Secrets Manager, not in the state."
  type        = string
  default     = null
  ephemeral   = true
  sensitive   = true

  validation {
    condition     = var.http_token == null || can(regex("^\\s*[!-~]{32,}(\\s+[!-~]{32,}){0,3}\\s*$", var.http_token))
    error_message = "http_token must be one to four tokens of at least 32 ASCII characters without spaces. Generate one with openssl rand -hex 32."
  }
}

variable "http_token_version" {
  description = "Increase this number to store a changed `http_token`, or to generate a new token, and restart the agents."
  type        = number
  default     = 1
  nullable    = false
}

variable "domain" {
  description = "The private DNS domain of the bootstrap names. If null, it is `NAME.meridian.internal`."
  type        = string
  default     = null

  validation {
    condition     = var.domain == null || can(regex("^[a-z0-9-]+(\\.[a-z0-9-]+)+$", var.domain))
    error_message = "domain must be a name such as kafka.example.internal, in lowercase and without a trailing dot."
  }
}

# --- network ---------------------------------------------------------------------------------------------------------

variable "client_cidrs" {
  description = "The CIDR blocks that may reach the Kafka ports, in addition to the regions' own VPCs."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for cidr in var.client_cidrs : can(cidrnetmask(cidr))])
    error_message = "client_cidrs must be IPv4 CIDR blocks, such as 10.20.0.0/16."
  }
}

variable "operator_cidrs" {
  description = "The CIDR blocks that may reach the status page and `/metrics` on port 8080, and SSH on the database nodes in `postgres.key_names`."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for cidr in var.operator_cidrs : can(cidrnetmask(cidr))])
    error_message = "operator_cidrs must be IPv4 CIDR blocks, such as 10.20.0.0/16."
  }
}

variable "peering" {
  description = "Whether to peer the regions' VPCs with each other. Set it to false if your existing networks are already connected."
  type        = bool
  default     = true
  nullable    = false
}

variable "nat_gateways" {
  description = "Whether new networks get a NAT gateway in each zone, to reach other clouds and registries. S3 traffic does not use the gateways. Read [the guide](../../../docs/reference/aws.md#outbound-connections) before you change this later."
  type        = bool
  default     = false
  nullable    = false
}

variable "interface_endpoints" {
  description = "AWS services that get an interface endpoint in new networks, with or without NAT gateways, such as `sts` for a mirror that assumes a role."
  type        = set(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for service in var.interface_endpoints : can(regex("^[a-z][a-z0-9.-]*$", service)) && !startswith(service, "com.amazonaws.")])
    error_message = "interface_endpoints must be short service names such as sts or ecr.api, without com.amazonaws.REGION."
  }
}

# --- agents ----------------------------------------------------------------------------------------------------------

variable "settings" {
  description = "The agents' [settings](../../../docs/reference/settings.md). By default, `super.users` is `User:admin` if there is an `acl.mode`, the budgets and caches follow `agent_memory`, and `acl.mode` is `enforce` unless there is a plaintext listener."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = length(setsubtract(keys(var.settings), keys(local.known_settings))) == 0
    error_message = "There is no setting ${join(" or ", setsubtract(keys(var.settings), keys(local.known_settings)))}. See docs/reference/settings.md, or meridian config --help."
  }

  validation {
    condition     = alltrue([for name, value in var.settings : try(parseint(value, 10) >= local.integer_settings[name].min && parseint(value, 10) <= local.integer_settings[name].max, !can(local.integer_settings[name]))])
    error_message = "Settings must be whole numbers within their limits: ${join(", ", [for name, known in local.integer_settings : "${name} from ${known.min} to ${known.max}" if can(var.settings[name])])}."
  }

  validation {
    condition     = alltrue([for name, value in var.settings : try(length(setsubtract(local.known_settings[name].type == "list" ? regexall("[^,\\s]+", value) : [value], local.setting_choices[name])) == 0, true)])
    error_message = "Settings must have one of their allowed values: ${join("; ", [for name, choices in local.setting_choices : "${name} accepts ${join(", ", choices)}" if can(var.settings[name])])}."
  }
}

variable "capacity" {
  description = "The ECS capacity on which agents run: `fargate`, or `ec2` if you need a known network bandwidth."
  type        = string
  default     = "fargate"
  nullable    = false

  validation {
    condition     = contains(["fargate", "ec2"], var.capacity)
    error_message = "capacity must be fargate or ec2."
  }
}

variable "instance_type" {
  description = "The instance type if `capacity` is `ec2`. If null, it is `c6in.large`, or `c7gn.large` for `arm64`."
  type        = string
  default     = null
}

variable "architecture" {
  description = "The agents' CPU architecture: `amd64` or `arm64`."
  type        = string
  default     = "amd64"
  nullable    = false

  validation {
    condition     = contains(["amd64", "arm64"], var.architecture)
    error_message = "architecture must be amd64 or arm64."
  }
}

variable "agent_cpu" {
  description = "The CPU units of each agent; 1024 units are one vCPU. If null, it is 2048 on Fargate, or 1024 on EC2 or if `agent_memory` is set. See [sizing](../../../docs/sizing.md#size-the-agents)."
  type        = number
  default     = null

  validation {
    condition     = contains([512, 1024, 2048, 4096, 8192], coalesce(var.agent_cpu, 1024))
    error_message = "agent_cpu must be 512, 1024, 2048, 4096 or 8192."
  }
}

locals {
  # The amounts of memory, in MiB, that Fargate accepts for each number of CPU units.
  fargate_memory = merge(
    { for cpu in [512, 1024, 2048, 4096] : cpu => range(2 * cpu, min(8 * cpu, 30720) + 1, 1024) },
    { 8192 = range(16384, 61440 + 1, 4096) },
  )
}

variable "agent_memory" {
  description = "The memory of each agent, in MiB. If null, it is 2048, or on Fargate twice the CPU units if that is more."
  type        = number
  default     = null

  validation {
    condition = var.agent_memory == null ? true : (
      var.capacity == "ec2" ? var.agent_memory >= 1024 : contains(lookup(local.fargate_memory, coalesce(var.agent_cpu, 1024), []), var.agent_memory)
    )
    error_message = "agent_memory must be at least 1024. Fargate accepts multiples of 1024, from two to eight times agent_cpu, up to 30720. With an agent_cpu of 8192, it accepts multiples of 4096 from 16384 to 61440."
  }
}

variable "cpu_target_percent" {
  description = "The CPU utilization that autoscaling targets. With a target below 50, a region can immediately take over the clients of a failed region."
  type        = number
  default     = 40
  nullable    = false

  validation {
    condition     = var.cpu_target_percent >= 10 && var.cpu_target_percent <= 90 && var.cpu_target_percent * coalesce(var.agent_cpu, 2048) <= 100 * 4096
    error_message = "cpu_target_percent must be from 10 to 90, and that share of agent_cpu must be at most four vCPUs. An agent's main thread could be saturated before the agent reaches a higher target."
  }
}

variable "pools" {
  description = "Pools of agents that take roles over from the serving agents, by name. See [the fields of a pool](#pools)."
  type = map(object({
    roles              = list(string)
    regions            = optional(list(string))
    cpu                = optional(number, 1024)
    memory             = optional(number, 2048)
    min                = optional(number, 2)
    max                = optional(number)
    cpu_target_percent = optional(number, 40)
  }))
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for name in keys(var.pools) : can(regex("^[a-z][a-z0-9]{0,15}$", name)) && name != "agents"])
    error_message = "A pool's name must have 1 to 16 lowercase letters and digits, and start with a letter. The name agents belongs to the serving agents."
  }

  validation {
    condition     = alltrue([for pool in var.pools : length(pool.roles) > 0 && length(setsubtract(pool.roles, ["sequence", "background", "mirror"])) == 0])
    error_message = "A pool's roles must be one or more of sequence, background and mirror. The serving agents are configured with agent_cpu, agent_memory, agents_min and agents_max."
  }

  validation {
    condition     = alltrue([for pool in var.pools : pool.regions == null || try(length(pool.regions) > 0 && length(setsubtract(pool.regions, keys(var.regions))) == 0, false)])
    error_message = "A pool's regions must be one or more keys of regions. Omit the field to run the pool in every region."
  }

  validation {
    condition     = alltrue([for pool in var.pools : pool.min >= 1 && coalesce(pool.max, pool.min) >= pool.min])
    error_message = "A pool's min must be at least 1, and its max must be at least its min."
  }

  validation {
    condition = alltrue([
      for pool in var.pools : contains([512, 1024, 2048, 4096, 8192], pool.cpu) &&
      (var.capacity == "ec2" ? pool.memory >= 1024 : contains(lookup(local.fargate_memory, pool.cpu, []), pool.memory))
    ])
    error_message = "A pool's cpu must be 512, 1024, 2048, 4096 or 8192, and its memory must be at least 1024. On Fargate, memory must be a multiple of 1024, from two to eight times cpu, up to 30720, or with a cpu of 8192 a multiple of 4096 from 16384 to 61440."
  }

  validation {
    condition = alltrue([
      for pool in var.pools : pool.cpu_target_percent >= 10 && pool.cpu_target_percent <= 90 &&
      (pool.cpu_target_percent * pool.cpu < 100 * 1024 || coalesce(pool.max, pool.min) == pool.min)
    ])
    error_message = "A pool's cpu_target_percent must be from 10 to 90. If the pool autoscales, that share of its cpu must be less than one vCPU, because an agent without clients may keep only one thread busy."
  }
}

variable "agent_groups" {
  description = "Agent groups, which serve their own clients behind their own load balancers, by name. See [the fields of an agent group](#agent-groups)."
  type = map(object({
    read_only          = optional(bool, false)
    regions            = optional(list(string))
    cpu                = optional(number)
    memory             = optional(number)
    min                = optional(number, 2)
    max                = optional(number)
    cpu_target_percent = optional(number, 60)
  }))
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for name in keys(var.agent_groups) : can(regex("^[a-z]([a-z0-9-]{0,10}[a-z0-9])?$", name))])
    error_message = "An agent group's name must have 1 to 12 lowercase letters, digits and inner hyphens, and start with a letter."
  }

  validation {
    condition     = alltrue([for group in var.agent_groups : group.regions == null || try(length(group.regions) > 0 && length(setsubtract(group.regions, keys(var.regions))) == 0, false)])
    error_message = "An agent group's regions must be one or more keys of regions. Omit the field to run the agent group in every region."
  }

  validation {
    condition     = alltrue([for group in var.agent_groups : group.min >= 1 && coalesce(group.max, group.min) >= group.min && group.cpu_target_percent >= 10 && group.cpu_target_percent <= 90])
    error_message = "An agent group's min must be at least 1, its max at least its min, and its cpu_target_percent from 10 to 90."
  }

  validation {
    condition = alltrue([
      for group in var.agent_groups : (group.cpu == null && group.memory == null) || try(
        contains([512, 1024, 2048, 4096, 8192], group.cpu) &&
        (var.capacity == "ec2" ? group.memory >= 1024 : contains(local.fargate_memory[group.cpu], group.memory)),
        false,
      )
    ])
    error_message = "Set both cpu and memory of an agent group, or neither. The sizes are those that agent_cpu and agent_memory accept."
  }
}

variable "environment" {
  description = "Additional environment variables for the agents, such as `OTEL_EXPORTER_OTLP_ENDPOINT`. For secrets, use a region's `secret_arns`."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "sidecars" {
  description = "Additional containers that run next to each agent, such as a metrics collector. Each is an ECS container definition in JSON. If the HTTP token is required, they receive it in `HTTP_TOKEN`."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for sidecar in var.sidecars : try(jsondecode(sidecar).name != "agent" && jsondecode(sidecar).image != "", false)])
    error_message = "Each of sidecars must be JSON with an image and a name other than agent. Use jsonencode({ name = …, image = … })."
  }
}

variable "agent_policy_arns" {
  description = "Additional IAM policies for the agents and sidecars, for permissions such as `rds-db:connect`. The keys are names of your choice."
  type        = map(string)
  default     = {}
  nullable    = false
}

variable "log_retention_days" {
  description = "The number of days for which CloudWatch keeps the agents' logs."
  type        = number
  default     = 30
  nullable    = false

  validation {
    condition     = contains([1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922, 3288, 3653], var.log_retention_days)
    error_message = "log_retention_days must be one of CloudWatch's retention periods, such as 7, 30, 90 or 365."
  }
}

variable "check_quotas" {
  description = "Whether each plan reads the regions' vCPU quotas and warns if they are too low. Null means true, except for [older clusters](../../../CHANGELOG.md#clusters-from-an-earlier-version-of-the-module)."
  type        = bool
  default     = null
}

variable "wait_for_agents" {
  description = "Whether `terraform apply` waits until the agents are running, and fails if they do not start."
  type        = bool
  default     = true
  nullable    = false
}

variable "tags" {
  description = "The tags for all resources."
  type        = map(string)
  default     = {}
  nullable    = false
}
