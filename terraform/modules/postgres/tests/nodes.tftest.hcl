# Applies three nodes to a mock provider, and then plans the changes that could replace more than one of them.

mock_provider "aws" {
  mock_resource "aws_network_interface" {
    defaults = { private_ip = "10.0.0.10" }
  }

  mock_resource "aws_iam_instance_profile" {
    defaults = { arn = "arn:aws:iam::123456789012:instance-profile/database" }
  }

  mock_resource "aws_launch_template" {
    defaults = { id = "lt-1" }
  }
}

variables {
  name               = "orders"
  founder            = "us-east-1"
  size               = { instance_type = "t3.medium", disk_gib = 75 }
  cidrs              = { agents = ["10.0.0.0/8"], operators = [] }
  log_retention_days = 30
  nodes = {
    for region in ["us-east-1", "us-west-2", "eu-west-1"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1", "subnet-2"], alarm_actions = [] }
  }
}

run "a_burst_of_wal_prevents_no_promotion" {
  assert {
    condition     = strcontains(module.config.start_scripts[var.founder], "\"maximum_lag_on_failover\": 1099511627776")
    error_message = "Patroni would refuse to promote a standby that lags by more than 1 MiB."
  }
}

run "user_data_is_small_and_has_no_secret" {
  assert {
    condition     = alltrue([for template in aws_launch_template.node : length(template.user_data) * 3 / 4 < 16384])
    error_message = "EC2 would refuse user data of this size."
  }

  assert {
    condition     = alltrue([for script in module.config.start_scripts : !strcontains(script, "PRIVATE KEY") && !strcontains(script, output.password)])
    error_message = "Anyone who may describe instances could read a secret."
  }
}

run "operators_log_in_without_a_key_or_an_open_port" {
  assert {
    condition     = alltrue([for region, script in module.config.start_scripts : strcontains(script, "https://s3.dualstack.${region}.amazonaws.com/amazon-ssm-${region}/")])
    error_message = "A node would need IPv4 or another region to install the SSM Agent."
  }

  assert {
    condition = toset(flatten([for statement in jsondecode(aws_iam_role_policy.node.policy).Statement : statement.Action if statement.Resource == "*"])) == toset([
      "ssm:UpdateInstanceInformation", "ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel", "ssmmessages:OpenControlChannel", "ssmmessages:OpenDataChannel"
    ])
    error_message = "The nodes must have exactly the permissions that Session Manager needs."
  }

  assert {
    condition     = alltrue([for rule in aws_vpc_security_group_ingress_rule.node : rule.from_port != 22])
    error_message = "SSH would be open on a node without a key."
  }
}

run "the_first_graviton_gets_an_arm_image" {
  command = plan

  variables {
    size = { instance_type = "a1.large", disk_gib = 75 }
  }

  assert {
    condition     = alltrue([for template in aws_launch_template.node : endswith(template.image_id, "/arm64")])
    error_message = "No machine could start."
  }
}

run "machines_have_stop_protection" {
  command = plan

  assert {
    condition     = alltrue([for template in aws_launch_template.node : template.disable_api_stop == true])
    error_message = "Stopping the machines would erase the database."
  }
}

run "a_new_first_zone_moves_no_node" {
  command = plan

  variables {
    nodes = {
      for region in ["us-east-1", "us-west-2", "eu-west-1"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-3", "subnet-1"], alarm_actions = [] }
    }
  }

  assert {
    condition     = alltrue([for interface in aws_network_interface.node : interface.subnet_id == "subnet-1"])
    error_message = "The order of a region's zones would replace its node."
  }
}

run "the_zone_of_a_node_cannot_be_removed" {
  command = plan

  variables {
    nodes = {
      for region in ["us-east-1", "us-west-2", "eu-west-1"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-2", "subnet-3"], alarm_actions = [] }
    }
  }

  expect_failures = [aws_network_interface.node]
}

run "two_nodes_cannot_move" {
  command = plan

  variables {
    nodes = {
      for region in ["us-east-1", "us-west-1", "us-east-2"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1"], alarm_actions = [] }
    }
  }

  expect_failures = [terraform_data.database_created]
}

run "three_nodes_cannot_move" {
  command = plan

  variables {
    nodes = {
      for region in ["eu-west-2", "us-west-1", "us-east-2"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1"], alarm_actions = [] }
    }
  }

  expect_failures = [terraform_data.database_created]
}

run "one_node_can_move" {
  variables {
    nodes = {
      for region in ["us-east-1", "us-west-2", "us-east-2"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1"], alarm_actions = [] }
    }
  }
}

run "a_return_to_a_former_region_counts_as_a_move" {
  command = plan

  variables {
    nodes = {
      for region in ["us-east-1", "eu-west-1", "us-west-1"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1"], alarm_actions = [] }
    }
  }

  expect_failures = [terraform_data.database_created]
}

run "a_second_node_can_move_after_the_first" {
  command = plan

  variables {
    nodes = {
      for region in ["us-east-1", "us-west-1", "us-east-2"] : region => { vpc_id = "vpc-1", subnet_ids = ["subnet-1"], alarm_actions = [] }
    }
  }
}
