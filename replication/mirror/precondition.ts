/**
 * Submits mirror commands that take effect only while a precondition holds.
 *
 * An agent decides on the basis of a log state that may be stale, and it may freeze before its command reaches the
 * sequencer. The command therefore carries digests of the configs that the decision depends on. The sequencer rejects
 * the command if any of them has changed, and the agent then evaluates the precondition again.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type CommitLog, type CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { type ResultOf } from "#core/log/format/command.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Outcome } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "./limits.ts"
import { type MirrorDocument } from "./document/mirror-document.ts"
import { isSealed } from "./mirrored-topic.ts"
import { mirrorIn, mirrorResource, pauseIn } from "./mirrors-in-log.ts"
import { configDigest, type PlainChange } from "#core/log/features/conditional/feature.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

/** Returns the resources whose configs prove that the precondition holds, or undefined if it does not hold. */
export type Precondition = (state: LogState) => ReadonlyArray<ConfigResource> | undefined

type Log = Pick<CommitLog["Service"], "state" | "submit">

/**
 * Returns undefined if the precondition does not hold. The command may have taken effect even then, if an earlier
 * attempt to submit it succeeded and made the precondition false.
 */
export const submitWhile = Effect.fnUntraced(function* <C extends PlainChange>(
  log: Log,
  precondition: Precondition,
  command: C
): Effect.fn.Return<ResultOf<C> | undefined, CommitLogError> {
  for (let conflicts = 0; conflicts < mirrorLimits.mirrorConflictsMax; conflicts++) {
    const conditions = precondition(log.state)?.map((resource) => {
      return { resource, digest: configDigest(sortedConfigs(log.state.configsOf(resource))) }
    })
    if (conditions === undefined) return undefined
    const { inner } = yield* log.submit({ kind: "conditional", conditions, command })
    if (inner !== undefined) return inner as ResultOf<C>
  }
  return yield* unavailable("indefinite", new Error("too many concurrent changes to the same mirror"))
})

/** Works like `changeConfigs`, but succeeds without a change if the precondition does not hold. */
export const changeConfigsWhile = (
  log: Log,
  precondition: Precondition,
  resource: ConfigResource,
  change: Parameters<typeof changeConfigs>[2],
  announce?: Parameters<typeof changeConfigs>[3]
): Effect.Effect<Outcome> =>
  changeConfigs(
    {
      log: {
        state: log.state,
        submit: (command) =>
          Effect.map(submitWhile(log, precondition, command), (inner) => inner ?? { result: "configured" })
      }
    },
    resource,
    change,
    (before, after) =>
      announce === undefined || precondition(log.state) === undefined ? Effect.void : announce(before, after)
  )

export const allOf =
  (...preconditions: ReadonlyArray<Precondition>): Precondition =>
  (state) => {
    const all = preconditions.map((precondition) => precondition(state))
    return all.every((resources) => resources !== undefined) ? all.flat() : undefined
  }

/** The precondition that the mirror has this document, and is not paused. */
export const isRunning =
  (document: MirrorDocument): Precondition =>
  (state) => {
    const resource = mirrorResource(document.name)
    const mirror = mirrorIn(state.configsOf(resource))
    return mirror?.isPaused === false && isDeepStrictEqual(mirror.document, document) ? [resource] : undefined
  }

/**
 * The precondition that the mirror has not been resumed since this pause started. The mirror has then created no topic
 * since the pause.
 */
export const isStillPaused =
  ({ mirror, pause }: { readonly mirror: string; readonly pause: string }): Precondition =>
  (state) =>
    pauseIn(state.configsOf(mirrorResource(mirror))) === pause ? [mirrorResource(mirror)] : undefined

/** The precondition that the topic is a mirror topic, and is not yet sealed for promotion. */
export const isMirrorTopic =
  (topicId: Uuid): Precondition =>
  (state) => {
    const topic = state.topicById(topicId)
    return topic !== undefined && isMirrored(topic) && !isSealed(topic) ? [{ type: "topic", name: topicId }] : undefined
  }

/**
 * The precondition that at least one of the topics still belongs to its mirror. The deletion of the mirror cannot have
 * started then.
 */
export const isAnyMirrored =
  (topicIds: ReadonlyArray<Uuid>): Precondition =>
  (state) => {
    const name = topicIds.find((topicId) => isMirrored(state.topicById(topicId)))
    return name === undefined ? undefined : [{ type: "topic", name }]
  }
