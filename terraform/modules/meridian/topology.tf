# The topology file (docs/reference/configuration.md). It is identical in every region, and contains secrets only by reference.

locals {
  has_tls = local.requires_http_token || length(setsubtract(var.login_methods, ["plaintext"])) > 0
  issuer  = { certificate = "$${env:TLS_CA_CERTIFICATE}", key = "$${env:TLS_CA_KEY}" }

  settings = merge(
    # Agents refuse super.users without acl.mode.
    contains(var.login_methods, "plaintext") && !can(var.settings["acl.mode"]) ? {} : { "super.users" = "User:admin" },
    contains(var.login_methods, "plaintext") ? { "allow.remote.anonymous.clients" = "true" } : { "acl.mode" = "enforce" },
    var.require_http_token == false ? { "allow.anonymous.http" = "true" } : {},
    contains(var.login_methods, "mtls") ? { "ssl.client.auth" = "required" } : {},
    var.settings,
  )

  known_database_urls = values(local.own_foundations)[0].database_urls

  topology = yamlencode({
    cluster = var.name

    regions = concat(
      [for name in local.region_names : { name = name, zones = distinct(concat(var.regions[name].zones, var.regions[name].express_zones)) }],
      [for bucket in var.other_buckets : { name = bucket.region, agents = false }],
    )

    buckets = concat(
      [
        for name, bucket in local.buckets : { name = name, region = bucket.region, url = "s3://${bucket.name}?region=${bucket.region}&dual-stack=true" }
        if bucket.zone == null
      ],
      [
        for name, bucket in local.buckets : { name = name, region = bucket.region, zone = bucket.zone, url = "s3://${bucket.name}?region=${bucket.region}" }
        if bucket.zone != null
      ],
      [
        for name, bucket in var.other_buckets :
        { name = name, region = bucket.region, url = bucket.url, credentials = { (bucket.credential_field) = "$${env:BUCKET_SECRET_${upper(name)}}" } }
      ],
    )

    bucketSets = {
      quorum = {
        for field, value in {
          buckets       = local.is_express ? values(var.regions)[0].express_zones : concat(local.region_names, keys(var.other_buckets))
          failureDomain = local.is_express ? "zone" : "region"
          movesTo       = local.is_express ? local.region_names : null
          writes        = var.quorum_writes
        } : field => value if value != null
      }
    }

    metadata = {
      for field, value in {
        home      = var.home_region
        secondary = var.secondary_region
        url       = lookup(local.known_database_urls, "any", null)
        endpoints = [for name in local.region_names : { region = name, url = local.known_database_urls[name] } if contains(keys(local.known_database_urls), name)]
        regions   = local.uses_cockroachdb ? { for name in local.region_names : name => "aws-${name}" } : null
      } : field => value if try(length(value), 0) > 0
    }

    listeners = flatten([
      for method, port in local.bootstrap_ports : concat(
        [{ name = method, port = port, protocol = local.methods[method].protocol }],
        [
          for name in local.region_names :
          { name = "${method}-${name}", port = local.guest_ports[name][method], protocol = local.methods[method].protocol, guests = name }
          if length(var.regions) > 1
        ],
      )
    ])

    security = {
      for field, value in {
        tls = !local.has_tls ? null : merge(
          { issuer = local.issuer, hosts = concat(["*.${local.domain}"], [for name in local.region_names : local.guest_hosts[name]]) },
          contains(var.login_methods, "mtls") ? { ca = "$${env:CLIENT_CA_CERTIFICATE}" } : {},
        )
        peers     = { mode = "require", tls = { issuer = local.issuer, ca = local.issuer.certificate, names = ["CN=meridian-agent"] } }
        http      = local.requires_http_token ? { token = "$${env:HTTP_TOKEN}" } : null
        firstUser = contains(var.login_methods, "scram") ? { name = "admin", password = "$${env:ADMIN_PASSWORD}" } : null
      } : field => value if value != null
    }

    # The values pass through JSON, because a conditional expression would convert numbers to strings.
    settings = {
      for name, value in local.settings :
      name => jsondecode(contains(["integer", "boolean"], local.known_settings[name].type) ? value : jsonencode(value))
    }
  })
}
