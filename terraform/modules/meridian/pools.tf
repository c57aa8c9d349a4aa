# The pools of each region, and the roles that remain for its serving agents (docs/reference/roles.md).

locals {
  pools = {
    for region in keys(var.regions) : region => {
      for name, pool in var.pools : name => {
        roles       = pool.roles
        cpu         = pool.cpu
        memory      = pool.memory
        min         = pool.min
        max         = coalesce(pool.max, pool.min)
        cpu_percent = pool.cpu_target_percent
      } if contains(coalesce(pool.regions, [region]), region)
    }
  }

  # A pool with the role `mirror` works for the whole cluster. The other roles apply to the pool's own region.
  cluster_roles = setintersection(flatten(values(var.pools)[*].roles), ["mirror"])
  pooled_roles  = { for region, pools in local.pools : region => setunion(flatten(values(pools)[*].roles), local.cluster_roles) }

  serving_roles = {
    for region, pooled in local.pooled_roles : region => length(pooled) == 0 ? null : [
      for role in ["serve", "sequence", "background", "mirror"] : role if !contains(pooled, role)
    ]
  }
}
