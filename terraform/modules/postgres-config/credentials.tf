# Nodes authenticate each other with certificates, and agents authenticate with a password. The database has its own CA, because agents
# hold the key of the cluster's CA, and could use it to become the superuser.

locals {
  validity_hours = 10 * 8766

  secrets = {
    for region in keys(var.nodes) : region => jsonencode({
      "ca.crt"          = tls_self_signed_cert.ca.cert_pem
      "node.crt"        = tls_locally_signed_cert.node[region].cert_pem
      "node.key"        = tls_private_key.node[region].private_key_pem
      "agents.password" = random_password.agents.result
    })
  }
}

resource "random_password" "agents" {
  length  = 32
  special = false
}

resource "tls_private_key" "ca" {
  algorithm   = "ECDSA"
  ecdsa_curve = "P256"
}

resource "tls_self_signed_cert" "ca" {
  private_key_pem       = tls_private_key.ca.private_key_pem
  is_ca_certificate     = true
  set_subject_key_id    = true
  allowed_uses          = ["cert_signing", "crl_signing"]
  validity_period_hours = local.validity_hours

  subject {
    common_name = "Database of Meridian ${var.name}"
  }
}

resource "tls_private_key" "node" {
  for_each = var.nodes

  algorithm   = "ECDSA"
  ecdsa_curve = "P256"
}

resource "tls_cert_request" "node" {
  for_each = var.nodes

  private_key_pem = tls_private_key.node[each.key].private_key_pem
  ip_addresses    = [each.value.address]

  subject {
    common_name = local.layout.common_name
  }
}

resource "tls_locally_signed_cert" "node" {
  for_each = var.nodes

  cert_request_pem      = tls_cert_request.node[each.key].cert_request_pem
  ca_cert_pem           = tls_self_signed_cert.ca.cert_pem
  ca_private_key_pem    = tls_private_key.ca.private_key_pem
  allowed_uses          = ["digital_signature", "server_auth", "client_auth"]
  validity_period_hours = local.validity_hours
}
