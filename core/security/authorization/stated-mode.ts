/**
 * Keeps an agent from serving a cluster that has enforced ACLs if no source of its settings states `acl.mode`, as after a
 * rollback to an older topology file.
 *
 * An agent that starts with `enforce` records that in the log, and one that starts with another stated mode removes the
 * record. The migration of an older log adds the record if the log has ACLs. While the mode is not stated,
 * neither a client nor a mirror can create an ACL, so no client can cause the refusal.
 */
import { Effect, Layer, Schema } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { ACCESS_RESOURCE, ENFORCEMENT_RECORDED, mayEnforceAcls } from "#core/log/features/security/recorded-mode.ts"
import { untilSuccess } from "#core/log/retry.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

export const lacksAclMode = ({ aclMode, hasAclMode }: Pick<Settings, "aclMode" | "hasAclMode">): boolean =>
  aclMode === "off" && hasAclMode !== true

export const aclModeMissingText = (although: string): string =>
  `acl.mode: is not set, but ${although}: add \`acl.mode: enforce\` to the topology's settings, or ` +
  "`acl.mode: off` to give every client full access"

export class AclModeMissing extends Schema.TaggedError<AclModeMissing>()("AclModeMissing", {
  message: Schema.String
}) {}

export const layer = (settings: Settings): Layer.Layer<never, AclModeMissing, FollowedLog> =>
  Layer.effectDiscard(
    FollowedLog.use(({ tail: { state } }) =>
      lacksAclMode(settings) && mayEnforceAcls(state)
        ? Effect.fail(new AclModeMissing({ message: aclModeMissingText("the cluster may have been enforcing ACLs") }))
        : Effect.void
    )
  )

/** Records the stated mode in the background, so that an agent can still start and serve reads while the log takes no writes. */
export const recordingLayer = (settings: Settings): Layer.Layer<never, never, CommitLog> =>
  Layer.effectDiscard(
    CommitLog.use((log) => {
      const enforces = settings.aclMode === "enforce"
      if (lacksAclMode(settings) || mayEnforceAcls(log.state) === enforces) return Effect.void
      const record = changeConfigs(
        { log },
        ACCESS_RESOURCE,
        () => new Map(enforces ? ENFORCEMENT_RECORDED.configs : [])
      )
      return Effect.forkScoped(
        untilSuccess(Effect.filterOrFail(record, ({ errorCode }) => errorCode === errorCodes.NONE))
      )
    })
  )
