/** The preconditions of mirror commands, which keep a frozen agent from acting on an outdated decision. */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Outcome } from "#core/protocol/error-codes.ts"
import { type MirrorDocument } from "./document/mirror-document.ts"
import { isSealed } from "./mirrored-topic.ts"
import { mirrorIn, mirrorResource, pauseIn } from "./mirrors-in-log.ts"
import { type MirrorError, requireDone } from "./mirror-error.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type LogState } from "#core/log/state/log-state.ts"

/** Works like `changeConfigs`, but succeeds without a change if the precondition does not hold. */
export const changeConfigsWhile = (
  log: Parameters<typeof submitWhile>[0],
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

/** Works like `changeConfigs`, but fails if the log refuses the change. */
export const storeConfigs = (...args: Parameters<typeof changeConfigs>): Effect.Effect<void, MirrorError> =>
  Effect.flatMap(changeConfigs(...args), requireDone)

/** Works like `changeConfigsWhile`, but fails if the log refuses the change. */
export const storeConfigsWhile = (...args: Parameters<typeof changeConfigsWhile>): Effect.Effect<void, MirrorError> =>
  Effect.flatMap(changeConfigsWhile(...args), requireDone)

export const allOf =
  (...preconditions: ReadonlyArray<Precondition>): Precondition =>
  (state) => {
    const all = preconditions.map((precondition) => precondition(state))
    return all.every((resources) => resources !== undefined) ? all.flat() : undefined
  }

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

/** Builds a precondition that depends on the configs of one topic. */
export const whileTopic =
  (topicId: Uuid, holds: (state: LogState) => boolean): Precondition =>
  (state) =>
    holds(state) ? [{ type: "topic", name: topicId }] : undefined

/** The precondition that the topic is a mirror topic, and is not yet sealed for promotion. */
export const isMirrorTopic = (topicId: Uuid): Precondition =>
  whileTopic(topicId, (state) => {
    const topic = state.topicById(topicId)
    return topic !== undefined && isMirrored(topic) && !isSealed(topic)
  })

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
