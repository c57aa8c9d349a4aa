/**
 * Stores a note in the log for each topic that a mirror has promoted. The notes remain until the mirror is deleted.
 *
 * They serve three purposes: a promotion can be repeated, late writes at the source are counted from the exact offset,
 * and a promoted topic that is deleted in this cluster is not mirrored again. The notes are spread over several config
 * resources, because the size of each resource is limited.
 */
import { Effect } from "effect"
import { sizeProblem } from "#core/log/change-configs.ts"
import { type Precondition } from "#core/log/submit-while.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import {
  lastPromotionsOf,
  type PromotionRecord,
  promotionResourceOf,
  termOf
} from "#core/log/features/ownership/topic-ownership.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { numbersIn, numbersText } from "#core/model/number-list.ts"
import { MirrorError } from "../mirror-error.ts"
import { mirrorResource, topicsOfMirror } from "../mirrors-in-log.ts"
import { changeConfigsWhile, isAnyMirrored, storeConfigs, storeConfigsWhile } from "../precondition.ts"
import { type Configure } from "#core/log/features/configs/format.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"

export interface PromotedTopic {
  readonly topic: string
  readonly sourceTopic: string
  /** For each partition, the offset up to which the source was copied. */
  readonly copiedOffsets: ReadonlyArray<number>
  /** For each partition, the number of transactions that were open. Their abort markers occupy the next offsets. */
  readonly aborted: ReadonlyArray<number>
  /** The source's offsets that correspond to `copiedOffsets`. If the field is absent, they are the same. */
  readonly sourceOffsets?: ReadonlyArray<number>
  /** The topic's id in this cluster. A note from before format level 5 gets it from the first carry-over. */
  readonly topicId?: Uuid
  /** The topic's id at the source. It is unknown if the source has no ids, and in a note from before version 0.4.0. */
  readonly sourceTopicId?: string | undefined
}

/** Returns, for each partition, the offset of the first record that a producer writes after the promotion. */
export const firstOffsetsOf = ({ copiedOffsets, aborted }: PromotedTopic): ReadonlyArray<number> =>
  copiedOffsets.map((offset, partition) => offset + aborted[partition]!)

/**
 * Returns the promoted topics, keyed by their names at the source. A note describes only the first promotion of its
 * topic, so the record of the last promotion overrides it, and so does a rollback.
 */
export const promotedOf = (
  state: Pick<LogState, "configsOf" | "configured" | "topicById">,
  mirror: string
): ReadonlyMap<string, PromotedTopic> => {
  const promoted = new Map<string, PromotedTopic>()
  for (let part = 0; part < PARTS; part++) {
    for (const [sourceTopic, text] of state.configsOf(resourceOf(mirror, part))) {
      const [topic = "", offsets, aborted, topicId, sourceTopicId] = text.split(" ")
      const ends = { copiedOffsets: numbersIn(offsets), aborted: numbersIn(aborted) }
      const ids = topicId !== undefined && { topicId, sourceTopicId }
      promoted.set(sourceTopic, { topic, sourceTopic, ...ends, ...ids })
    }
  }
  for (const record of lastPromotionsOf(state, mirror)) {
    const { topicId, topic, sourceTopic, sourceTopicId, term, offsets, sourceOffsets, aborted } = record
    const current = state.topicById(topicId)
    const copiedOffsets = offsets.map((offset, partition) => offset - aborted[partition]!)
    if (current !== undefined && termOf(current) > term) promoted.delete(sourceTopic)
    else
      promoted.set(sourceTopic, { topic, sourceTopic, copiedOffsets, aborted, sourceOffsets, topicId, sourceTopicId })
  }
  return promoted
}

export const isFullyPromoted = (state: LogState, mirror: string): boolean =>
  topicsOfMirror(state, mirror).length === 0 && promotedOf(state, mirror).size > 0

export const isNotPromoted =
  (mirror: string, sourceTopic: string): Precondition =>
  (state) => {
    const resource = resourceOf(mirror, partOf(sourceTopic))
    return state.configsOf(resource).has(sourceTopic) ? undefined : [resource]
  }

/** The precondition that exactly `count` topics are promoted. */
export const hasPromoted =
  (mirror: string, count: number): Precondition =>
  (state) =>
    promotedOf(state, mirror).size === count
      ? Array.from({ length: PARTS }, (_, part) => resourceOf(mirror, part))
      : undefined

/**
 * Records the promoted topics. An existing note is never overwritten. A note that exceeds the size limit of its config
 * resource is omitted, so that the limit cannot block a promotion.
 */
export const recordPromoted = (
  log: CommitLog["Service"],
  mirror: string,
  topics: ReadonlyArray<PromotedTopic & { readonly topicId: Uuid }>
): Effect.Effect<void, MirrorError> =>
  Effect.forEach(
    Map.groupBy(topics, ({ sourceTopic }) => partOf(sourceTopic)),
    Effect.fnUntraced(function* ([part, some]) {
      // If these topics are no longer mirror topics, the agent that completed their promotion has already recorded
      // them.
      const isDue = isAnyMirrored(some.map(({ topicId }) => topicId))
      const { errorCode } = yield* changeConfigsWhile(log, isDue, resourceOf(mirror, part), (notes) =>
        withNotes(notes, some)
      )
      if (errorCode === errorCodes.NONE || errorCode === errorCodes.POLICY_VIOLATION) return
      return yield* new MirrorError({
        message: `the promotion could not be recorded in the commit log: ${errorName(errorCode)}`
      })
    }),
    { concurrency: "unbounded", discard: true }
  )

/** Adds the topic's id to a note that has none, so that a recreated topic of the same name can be told from it. */
export const addTopicIdToNote = (
  log: CommitLog["Service"],
  mirror: string,
  { sourceTopic }: PromotedTopic,
  topicId: Uuid
): Effect.Effect<void, MirrorError> =>
  storeConfigs({ log }, resourceOf(mirror, partOf(sourceTopic)), (notes) => {
    const note = notes.get(sourceTopic)
    if (note?.split(" ").length !== FIELDS_WITHOUT_ID) return notes
    const changed = new Map(notes).set(sourceTopic, `${note} ${topicId}`)
    return sizeProblem(changed) === undefined ? changed : notes
  })

const FIELDS_WITHOUT_ID = 3

type Forgotten = Pick<PromotionRecord, "topicId" | "sourceTopic"> & { readonly isDue: Precondition }

/**
 * Deletes the notes and the records of topics that the source owns again, before their deletion. Otherwise the mirror
 * would take each for a promoted topic that a client has deleted, and would not copy it again.
 */
export const forgetPromotions = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  mirror: string,
  topics: ReadonlyArray<Forgotten>
): Effect.fn.Return<void, MirrorError> {
  const forget = Effect.fnUntraced(function* ({ topicId, sourceTopic, isDue }: Forgotten) {
    const without = (notes: ReadonlyMap<string, string>) => new Map([...notes].filter(([key]) => key !== sourceTopic))
    yield* storeConfigsWhile(log, isDue, resourceOf(mirror, partOf(sourceTopic)), without)
    yield* storeConfigsWhile(log, isDue, promotionResourceOf(topicId), () => new Map())
  })
  // The notes that share a resource are changed one at a time.
  const parts = Map.groupBy(topics, ({ sourceTopic }) => partOf(sourceTopic)).values()
  yield* Effect.forEach(parts, (some) => Effect.forEach(some, forget), { concurrency: PARTS })
})

/**
 * Builds a command that records a promoted topic, like `recordPromoted` but without a precondition. A recovery needs no
 * precondition, because it is the only writer of the log.
 */
export const buildPromotionNote = (
  state: Pick<LogState, "configsOf">,
  mirror: string,
  topic: PromotedTopic
): Configure => {
  const resource = resourceOf(mirror, partOf(topic.sourceTopic))
  const notes = state.configsOf(resource)
  return buildConfigure(resource, notes, withNotes(notes, [topic]))
}

const withNotes = (current: ReadonlyMap<string, string>, topics: ReadonlyArray<PromotedTopic>) => {
  const notes = new Map(current)
  for (const { topic, sourceTopic, copiedOffsets, aborted, topicId, sourceTopicId } of topics) {
    if (notes.has(sourceTopic)) continue
    const ids = topicId !== undefined ? [topicId, sourceTopicId] : []
    notes.set(sourceTopic, [topic, numbersText(copiedOffsets), numbersText(aborted), ...ids].join(" ").trimEnd())
    if (sizeProblem(notes) !== undefined) notes.delete(sourceTopic)
  }
  return notes
}

/** This number is part of the stored format. */
const PARTS = 64

const partOf = (sourceTopic: string): number => seedOf(sourceTopic) % PARTS

const resourceOf = (mirror: string, part: number): ConfigResource => mirrorResource(`${mirror}/promoted/${part}`)
