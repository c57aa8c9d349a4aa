# A node can read its secret and write its logs. Both are in the node's own region, so it starts while any other region is down.
# It can also accept Session Manager's sessions. AWS's managed policy for that is not used, because it can read every SSM parameter.

locals {
  session_actions = [
    "ssm:UpdateInstanceInformation",
    "ssmmessages:CreateControlChannel",
    "ssmmessages:CreateDataChannel",
    "ssmmessages:OpenControlChannel",
    "ssmmessages:OpenDataChannel",
  ]
}

resource "aws_secretsmanager_secret" "node" {
  for_each = var.nodes

  region = each.key
  # The name is outside meridian/NAME/, where ECS may read every secret on behalf of the agents.
  name_prefix = "meridian-database/${var.name}/node."
  tags        = var.tags
}

resource "aws_secretsmanager_secret_version" "node" {
  for_each = var.nodes

  region        = each.key
  secret_id     = aws_secretsmanager_secret.node[each.key].id
  secret_string = module.config.secrets[each.key]
}

resource "aws_iam_role" "node" {
  name = "meridian-${local.full_name}"
  tags = var.tags
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "node" {
  name = "node"
  role = aws_iam_role.node.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = ["secretsmanager:GetSecretValue"], Resource = values(aws_secretsmanager_secret.node)[*].arn },
      { Effect = "Allow", Action = ["logs:CreateLogStream", "logs:PutLogEvents"], Resource = formatlist("%s:*", values(aws_cloudwatch_log_group.node)[*].arn) },
      { Effect = "Allow", Action = local.session_actions, Resource = "*" },
    ]
  })
}

resource "aws_iam_instance_profile" "node" {
  name = aws_iam_role.node.name
  role = aws_iam_role.node.name
  tags = var.tags
}
