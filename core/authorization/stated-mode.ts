/**
 * Keeps an agent from serving a cluster that has ACLs if no source of its settings states `acl.mode`, as after a rollback
 * to an older topology file.
 *
 * While the mode is not stated, neither a client nor a mirror can create an ACL, so no client can cause this refusal.
 */
import { Effect, Layer, Schema } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"

export const lacksAclMode = ({ aclMode, hasAclMode }: Pick<Settings, "aclMode" | "hasAclMode">): boolean =>
  aclMode === "off" && hasAclMode !== true

export class AclModeMissing extends Schema.TaggedError<AclModeMissing>()("AclModeMissing", {}) {
  override get message(): string {
    return (
      "acl.mode: is not set, but the cluster has ACLs: add `acl.mode: enforce` to the topology's settings, or " +
      "`acl.mode: off` to give every client full access"
    )
  }
}

export const layer = (settings: Settings): Layer.Layer<never, AclModeMissing, FollowedLog> =>
  Layer.effectDiscard(
    FollowedLog.use(({ tail }) =>
      lacksAclMode(settings) && tail.state.security.acls.rows.size > 0 ? Effect.fail(new AclModeMissing()) : Effect.void
    )
  )
