/**
 * Keeps an agent from serving a cluster that has enforced ACLs if no source of its settings states `acl.mode`, as after a
 * rollback to an older topology file.
 *
 * An agent that starts with `enforce` records that in the log, and one that starts with another stated mode removes the
 * record. Agents of format level 6 record nothing, so below level 7 stored ACLs count too. While the mode is not stated,
 * neither a client nor a mirror can create an ACL, so no client can cause the refusal.
 */
import { Effect, Layer, Schema } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { untilSuccess } from "#core/log/retry.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"

/** This reserved broker and its config are a stored format. */
const ACCESS_RESOURCE: ConfigResource = { type: "broker", name: "access" }
const [MODE, ENFORCE] = ["acl.mode", "enforce"]
const RECORDED_FORMAT = { level: 7 }

export const lacksAclMode = ({ aclMode, hasAclMode }: Pick<Settings, "aclMode" | "hasAclMode">): boolean =>
  aclMode === "off" && hasAclMode !== true

export const aclModeMissingText = (although: string): string =>
  `acl.mode: is not set, but ${although}: add \`acl.mode: enforce\` to the topology's settings, or ` +
  "`acl.mode: off` to give every client full access"

export class AclModeMissing extends Schema.TaggedError<AclModeMissing>()("AclModeMissing", {
  message: Schema.String
}) {}

const wasEnforced = (state: LogState): boolean => state.configsOf(ACCESS_RESOURCE).get(MODE) === ENFORCE

export const layer = (settings: Settings): Layer.Layer<never, AclModeMissing, FollowedLog> =>
  Layer.effectDiscard(
    FollowedLog.use(({ tail: { state } }) => {
      if (!lacksAclMode(settings)) return Effect.void
      if (wasEnforced(state)) return refuse("the cluster has been enforcing ACLs")
      const mayBeUnrecorded = !hasFeature(state, RECORDED_FORMAT) && state.security.acls.rows.size > 0
      return mayBeUnrecorded ? refuse("the cluster has ACLs") : Effect.void
    })
  )

const refuse = (although: string): Effect.Effect<never, AclModeMissing> =>
  Effect.fail(new AclModeMissing({ message: aclModeMissingText(although) }))

/** Records the stated mode in the background, so that an agent can still start and serve reads while the log takes no writes. */
export const recordingLayer = (settings: Settings): Layer.Layer<never, never, CommitLog> =>
  Layer.effectDiscard(
    CommitLog.use((log) => {
      const enforces = settings.aclMode === ENFORCE
      if (lacksAclMode(settings) || wasEnforced(log.state) === enforces) return Effect.void
      const record = changeConfigs({ log }, ACCESS_RESOURCE, () => new Map(enforces ? [[MODE, ENFORCE]] : []))
      return Effect.forkScoped(
        untilSuccess(Effect.filterOrFail(record, ({ errorCode }) => errorCode === errorCodes.NONE))
      )
    })
  )
