# Combinations of inputs that are accepted but are probably mistakes. Like the rules in variables.tf, these checks need no provider.

check "route_53_dependency" {
  assert {
    condition     = local.ports_fit_load_balancer || var.cloud_map != null
    error_message = "These login methods and regions need ${local.kafka_port_count} ports, but ECS allows ${local.target_groups_max} target groups, so guests bootstrap through Cloud Map. While Route 53's API in us-east-1 is down, no region may be able to add or replace agents. Use fewer login_methods, or set cloud_map = true to accept this."
  }
}

check "plaintext_disables_acls" {
  assert {
    condition     = !contains(var.login_methods, "plaintext") || length(var.login_methods) == 1 || can(var.settings["acl.mode"])
    error_message = "The plaintext login method turns ACLs off on all listeners, so any client can change the password of admin. Set \"acl.mode\" in settings: \"enforce\" treats plaintext clients as User:ANONYMOUS, and \"off\" accepts the risk."
  }
}

check "mtls_administrator" {
  assert {
    condition = (
      !contains(var.login_methods, "mtls") || contains(var.login_methods, "scram")
      || lookup(var.settings, "acl.mode", contains(var.login_methods, "plaintext") ? "off" : "enforce") == "off"
      || can(var.settings["super.users"]) || can(var.settings["ssl.principal.mapping.rules"])
    )
    error_message = "No client can administer this cluster: super.users is User:admin, but a certificate's principal is its subject. Set \"super.users\" in settings to a subject such as User:CN=admin, or set \"ssl.principal.mapping.rules\"."
  }
}

check "identity_provider_route" {
  assert {
    condition = (
      !can(regex("^https?://", var.settings["sasl.oauthbearer.jwks.endpoint.url"]))
      || var.nat_gateways || alltrue([for region in var.regions : region.existing_network != null])
    )
    error_message = "Agents may not reach sasl.oauthbearer.jwks.endpoint.url, and would then reject every OAuth token: without NAT gateways they reach the internet only over IPv6 on port 443. Set nat_gateways = true, unless the identity provider has an IPv6 or private address."
  }
}

check "database_login" {
  assert {
    condition     = try(length(var.postgres.key_names), 0) == 0 || length(var.operator_cidrs) > 0
    error_message = "Nobody can log in with postgres.key_names, because the nodes accept SSH only from operator_cidrs. Add your network to operator_cidrs."
  }

  assert {
    condition     = try(length(setsubtract(keys(var.postgres.key_names), var.postgres.regions)), 0) == 0
    error_message = "postgres.key_names has a key for a region without a database node. Use the regions in postgres.regions."
  }
}

check "hidden_client_addresses" {
  assert {
    condition     = var.preserve_client_ip != false || lookup(var.settings, "leader.spread.by.address", "false") == "false"
    error_message = "The load balancers hide the clients' addresses, so leader.spread.by.address can reorder the records of producers without idempotence. Set preserve_client_ip = true, or remove that setting."
  }
}
