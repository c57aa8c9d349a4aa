# Checks the plans for several sets of inputs against the providers' schemas. The tests in test/system/terraform cover real applies, the
# message of each validation, and the resources that these runs plan in child modules.

mock_provider "aws" {
  source = "./tests/mocks"
}

mock_provider "cockroach" {}

variables {
  name        = "orders"
  image       = "123456789012.dkr.ecr.{region}.amazonaws.com/meridian:1"
  home_region = "us-east-1"
  regions = {
    us-east-1 = { number = 1, zones = ["use1-az1", "use1-az2"] }
    us-west-2 = { number = 2, zones = ["usw2-az1", "usw2-az2"] }
    eu-west-1 = { number = 3, zones = ["euw1-az1", "euw1-az2"] }
  }
}

run "express_zones_are_the_quorum_of_one_region" {
  command = plan

  variables {
    existing_database_url = "postgres://meridian@orders.id.us-east-1.rds.amazonaws.com/meridian?auth=aws-iam&sslmode=require"
    capacity              = "ec2"
    regions = {
      us-east-1 = { number = 1, zones = ["use1-az4", "use1-az5"], express_zones = ["use1-az4", "use1-az5", "use1-az6"], kms_key_arn = "arn:aws:kms:us-east-1:123456789012:key/1" }
    }
  }

  assert {
    condition     = data.aws_servicequotas_service_quota.vcpus["us-east-1"].service_code == "ec2" && local.needed_vcpus["us-east-1"] == 48
    error_message = "The check does not compare the EC2 quota with two vCPUs for each instance of a deployment."
  }

  assert {
    condition     = yamldecode(output.topology).bucketSets.quorum == { buckets = ["use1-az4", "use1-az5", "use1-az6"], failureDomain = "zone", movesTo = ["us-east-1"] }
    error_message = "The quorum must consist of the zones, and segments must move to the regional bucket."
  }

  assert {
    condition     = strcontains(local.policies.agent, "arn:aws:s3express:us-east-1:123456789012:bucket/orders-123456789012--use1-az6--x-s3")
    error_message = "Agents lack the permission to open sessions with a directory bucket."
  }

  assert {
    condition     = yamldecode(output.topology).metadata.url == var.existing_database_url && !contains(local.secret_names, "DATABASE_PASSWORD")
    error_message = "A database that uses IAM authentication must not get a password."
  }
}

run "the_http_token_has_a_certificate_without_tls_listeners" {
  command = plan

  variables {
    existing_database_url = "postgres://meridian@orders.id.us-east-1.rds.amazonaws.com/meridian?auth=aws-iam&sslmode=require"
    login_methods         = ["plaintext"]
    regions               = { us-east-1 = { number = 1, zones = ["use1-az4", "use1-az5"], express_zones = ["use1-az4", "use1-az5", "use1-az6"] } }
  }

  assert {
    condition     = can(yamldecode(output.topology).security.http.token) && can(yamldecode(output.topology).security.tls.issuer)
    error_message = "Agents refuse an HTTP token without a certificate."
  }
}

run "other_clouds_join_the_quorum" {
  command = plan

  variables {
    existing_database_url      = "postgres://meridian@database/meridian"
    existing_database_password = "secret"
    nat_gateways               = true
    other_buckets              = { google = { region = "gcp-us-central1", url = "gs://orders", credential_field = "json" } }
    other_bucket_credentials   = { google = "{}" }
    login_methods              = ["scram", "plaintext"]
    settings                   = { "num.partitions" = 12, "cache.per.zone" = true }
    interface_endpoints        = ["logs"]
    require_http_token         = false
    check_quotas               = false
  }

  expect_failures = [check.route_53_dependency, check.plaintext_disables_acls]

  assert {
    condition     = !can(yamldecode(output.topology).security.http) && contains(local.secret_names, "HTTP_TOKEN")
    error_message = "The HTTP token must exist without being required."
  }

  assert {
    condition     = length(data.aws_servicequotas_service_quota.vcpus) == 0
    error_message = "Quotas are read although check_quotas is false."
  }

  assert {
    condition     = yamldecode(output.topology).bucketSets.quorum.buckets == ["us-east-1", "us-west-2", "eu-west-1", "google"]
    error_message = "Google's bucket is not in the quorum."
  }

  assert {
    condition     = yamldecode(output.topology).buckets[3].credentials.json == "$${env:BUCKET_SECRET_GOOGLE}" && contains(local.secret_names, "BUCKET_SECRET_GOOGLE")
    error_message = "The bucket's credential does not reach the agents."
  }

  assert {
    condition     = yamldecode(output.topology).settings == { "allow.anonymous.http" = true, "allow.remote.anonymous.clients" = true, "cache.per.zone" = true, "num.partitions" = 12 }
    error_message = "Settings have lost their types, or ACLs lock plaintext clients out."
  }

  assert {
    condition     = output.bootstrap_servers.us-west-2.plaintext == "us-west-2.orders.meridian.internal:9092,all.us-east-1.agents.orders.meridian.internal:9292,all.eu-west-1.agents.orders.meridian.internal:9292"
    error_message = "Clients of us-west-2 do not know their ports at the other regions."
  }
}

run "agents_reach_cockroachdb_in_every_region" {
  command = plan

  variables {
    interface_endpoints = ["sts"]
    secondary_region    = "us-west-2"
  }

  # This is the quota of a new account.
  override_data {
    target = data.aws_servicequotas_service_quota.vcpus["us-west-2"]
    values = { value = 6 }
  }

  expect_failures = [check.vcpu_quota]

  # The provider knows these values only after an apply.
  override_module {
    target = module.cockroachdb
    outputs = {
      cluster_id     = "cluster"
      login          = { user = "meridian", database = "meridian" }
      password       = "secret"
      ca_certificate = "-----BEGIN CERTIFICATE-----"
      regions = {
        us-east-1 = { host = "east.example", service_name = "east", zones = ["use1-az2", "use1-az4", "use1-az6"] }
        us-west-2 = { host = "west.example", service_name = "west", zones = ["usw2-az1", "usw2-az2", "usw2-az3"] }
        eu-west-1 = { host = "eu.example", service_name = "eu", zones = ["euw1-az1", "euw1-az2"] }
      }
    }
  }

  assert {
    condition = yamldecode(output.topology).metadata.endpoints[1] == {
      region = "us-west-2"
      url    = "postgres://meridian:$${env:DATABASE_PASSWORD}@west.example:26257/meridian?sslmode=verify-full&sslrootcert=$${env:DATABASE_CA}"
    }
    error_message = "The database URL must verify the server, and must contain secrets only by reference."
  }

  assert {
    condition     = yamldecode(output.topology).metadata.secondary == "us-west-2"
    error_message = "The secondary region does not reach the agents."
  }

  assert {
    condition     = length(aws_vpc_security_group_ingress_rule.database) == 9 && length(aws_route.peering) == 12
    error_message = "Not every region reaches the endpoint of every other."
  }

  assert {
    condition     = aws_subnet.database["us-east-1 2"].availability_zone_id == "use1-az6" && [for ids in local.database_subnet_ids : length(ids)] == [2, 3, 3]
    error_message = "The endpoints must have exactly one subnet in each zone of the database."
  }

  assert {
    condition     = join(", ", local.quota_shortages) == "us-west-2 allows 6 and needs 48"
    error_message = "The warning does not name the region whose quota is too low."
  }

  assert {
    condition     = yamldecode(output.topology).security.http.token == "$${env:HTTP_TOKEN}"
    error_message = "The HTTP port of a new cluster must require a token."
  }

  assert {
    condition     = aws_route53_record.guests["us-west-2"].name == "all.us-west-2.agents.orders.meridian.internal"
    error_message = "The name at which guests bootstrap has changed."
  }
}

run "agents_reach_postgres_in_three_of_four_regions" {
  command = plan

  variables {
    operator_cidrs = ["10.21.0.0/16"]
    postgres       = { regions = ["us-east-1", "us-west-2", "eu-west-1"], instance_type = "m7g.large", key_names = { us-west-2 = "operator" } }
    regions = {
      us-east-1 = { number = 1, zones = ["use1-az1", "use1-az2"] }
      us-west-2 = { number = 2, zones = ["usw2-az1", "usw2-az2"], alarm_actions = ["arn:aws:sns:us-west-2:123456789012:alarms"] }
      eu-west-1 = { number = 3, zones = ["euw1-az1", "euw1-az2"] }
      us-east-2 = { number = 4, zones = ["use2-az1", "use2-az2"] }
    }
  }

  override_resource {
    target          = module.postgres[0].aws_network_interface.node["us-east-1"]
    override_during = plan
    values          = { private_ip = "10.201.16.9" }
  }

  override_resource {
    target          = module.postgres[0].aws_network_interface.node["us-west-2"]
    override_during = plan
    values          = { private_ip = "10.202.16.9" }
  }

  override_resource {
    target          = module.postgres[0].aws_network_interface.node["eu-west-1"]
    override_during = plan
    values          = { private_ip = "10.203.16.9" }
  }

  assert {
    condition = yamldecode(output.topology).metadata == {
      home = "us-east-1"
      endpoints = [
        for index, region in ["us-east-1", "us-west-2", "eu-west-1"] :
        { region = region, url = "postgres://meridian:$${env:DATABASE_PASSWORD}@10.20${index + 1}.16.9:5432/meridian?sslmode=verify-full&sslrootcert=$${env:DATABASE_CA}" }
      ]
    }
    error_message = "Agents must know every node, verify its certificate, and get no region names of CockroachDB."
  }

  assert {
    condition     = length(module.cockroachdb) == 0 && length(aws_vpc_endpoint.database) == 0 && length(aws_route53_zone.database) == 0
    error_message = "Resources for CockroachDB Cloud are created beside PostgreSQL."
  }
}

run "pools_and_agent_groups_have_their_own_services" {
  command = plan

  variables {
    existing_database_url = "postgres://meridian@orders.id.us-east-1.rds.amazonaws.com/meridian?auth=aws-iam&sslmode=require"
    pools = {
      sequencer = { roles = ["sequence", "mirror"], regions = ["us-east-1"], cpu = 2048, memory = 4096 }
      workers   = { roles = ["background"], regions = ["us-east-1", "us-west-2"], max = 8 }
    }
    agent_groups = {
      analytics = { read_only = true, regions = ["us-east-1", "eu-west-1"], max = 3 }
    }
  }

  assert {
    condition     = { for name, roles in local.serving_roles : name => join(",", roles) } == { us-east-1 = "serve", us-west-2 = "serve,sequence", eu-west-1 = "serve,sequence,background" }
    error_message = "The serving agents must keep the regional roles that no pool of their region has, and no other role."
  }

  assert {
    condition     = [for service in output.services : join(",", service.pools)] == ["", "sequencer,workers", "workers"]
    error_message = "A pool does not run in exactly its regions."
  }

  assert {
    condition     = local.needed_vcpus["us-east-1"] == 2 * (12 * 2 + 4 + 8 + 3 * 2)
    error_message = "The quota check ignores the pools or the agent groups."
  }

  assert {
    condition     = [for service in output.services : join(",", service.agent_groups)] == ["group-analytics", "group-analytics", ""]
    error_message = "An agent group does not run in exactly its regions."
  }

  assert {
    condition     = output.agent_group_bootstrap_servers.analytics["us-east-1"].scram == "analytics-us-east-1.orders.meridian.internal:9096,analytics-eu-west-1.orders.meridian.internal:9196"
    error_message = "The bootstrap list of an agent group must have its own load balancer, and its guest addresses in its other regions."
  }

  assert {
    condition     = !strcontains(output.topology, "analytics") && !strcontains(jsonencode(output.bootstrap_servers), "analytics")
    error_message = "An agent group changes the topology or the production bootstrap lists."
  }
}

run "tasks_have_time_for_the_first_migration" {
  command = plan

  module {
    source = "../agents"
  }

  variables {
    region              = "us-west-2"
    topology            = ""
    bootstrap_ports     = { scram = 9096 }
    other_ports         = []
    cloud_map           = false
    size                = { cpu = 1024, memory = 2048, architecture = "amd64" }
    scaling             = { min = 2, max = 12, cpu_percent = 40 }
    pools               = { workers = { roles = ["background", "mirror"], cpu = 1024, memory = 4096, min = 1, max = 8, cpu_percent = 60 } }
    agent_groups        = { etl = { read_only = true, cpu = 1024, memory = 3072, min = 1, max = 1, cpu_percent = 60, targets = { scram = { port = 9096, arn = "arn:aws:elasticloadbalancing:us-west-2:123456789012:targetgroup/etl/2" } } } }
    log_retention_days  = 30
    wait_for_agents     = true
    sidecars            = [jsonencode({ name = "collector", image = "collector:1", memory = 256, secrets = [{ name = "OWN", valueFrom = "own" }] })]
    sidecar_secret_arns = { HTTP_TOKEN = "token" }
    foundation = {
      subnets                  = { usw2-az1 = { id = "subnet-1", cidr = "10.202.16.0/20" } }
      security_group_id        = "sg-1"
      load_balancer_arn_suffix = "net/orders/1"
      target_group_arns        = { scram = "arn:aws:elasticloadbalancing:us-west-2:123456789012:targetgroup/orders/1" }
      task_role_arn            = "arn:aws:iam::123456789012:role/agent"
      execution_role_arn       = "arn:aws:iam::123456789012:role/execution"
      secret_arns              = {}
      secrets_revision         = "1"
    }
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.agent["agents"].container_definitions)[0].healthCheck.startPeriod == 300 && aws_ecs_service.agents["agents"].health_check_grace_period_seconds == 600
    error_message = "ECS may stop the first agents while they create the database schema."
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.agent["agents"].container_definitions)[1].secrets[*].name == ["OWN", "HTTP_TOKEN"]
    error_message = "A sidecar does not get the HTTP token in addition to its own secrets."
  }

  assert {
    condition     = contains(jsondecode(aws_ecs_task_definition.agent["agents"].container_definitions)[0].environment, { name = "AWS_REGION", value = "us-west-2" })
    error_message = "Agents would call STS in another region."
  }

  assert {
    condition     = [for task in aws_ecs_task_definition.agent : jsondecode(task.container_definitions)[0].memory] == [1792, 2816, 3840]
    error_message = "An agent's container is not limited to the memory that its sidecar leaves."
  }

  assert {
    condition     = [for environment in local.environments : lookup(environment, "MERIDIAN_ROLES", "all")] == ["all", "all", "background,mirror"]
    error_message = "Agents do not get the roles of their pool."
  }

  assert {
    condition     = [for service in aws_ecs_service.agents : join(",", [for target in service.load_balancer : basename(dirname(target.target_group_arn))])] == ["orders", "etl", ""]
    error_message = "Only the serving agents may be behind the production load balancer, and an agent group must be behind its own."
  }

  assert {
    condition     = [for task in aws_ecs_task_definition.agent : join(" ", slice(jsondecode(task.container_definitions)[0].command, 7, length(jsondecode(task.container_definitions)[0].command)))] == ["", "--group etl --read-only", ""]
    error_message = "Only the agents of an agent group may get its flags."
  }

  assert {
    condition     = aws_appautoscaling_target.agents["workers"].max_capacity == 8 && aws_cloudwatch_metric_alarm.this["workers-cpu"].dimensions.ServiceName == "workers"
    error_message = "A pool does not have its own autoscaling and alarms."
  }
}
