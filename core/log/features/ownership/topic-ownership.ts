/**
 * Reads from the log state which cluster owns a topic of a mirror, and how the offsets of the two clusters correspond
 * [pure]. See docs/internals/decisions/0027-mirrors.md.
 *
 * A topic's state (core/model/ownership.ts) is stored in its configs. Clients replace the configs of a promoted topic,
 * so the record of its promotion is stored as configs of a reserved broker, `promoted/TOPIC_ID`.
 */
import { decodeOwnership } from "#core/model/mirror-config.ts"
import { numbersIn, numbersText } from "#core/model/number-list.ts"
import { type Hold, isSuspended, linkIn, type MirrorLink, type TopicOwnership } from "#core/model/ownership.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { memoized } from "#core/model/collections/memoized.ts"

type Configs = ReadonlyMap<string, string>
type Topic = Pick<TopicState, "configs">

interface Partition {
  readonly topic: Topic
  readonly partition: number
}

/** The log state replaces a resource's configs instead of modifying them, so each map has to be decoded only once. */
const ownershipIn = memoized(decodeOwnership)

export const ownershipOf = ({ configs }: Topic): TopicOwnership => ownershipIn(configs)

/** The owners of topics as they would be after one more entry. A topic that does not exist counts as local. */
export interface OwnershipOverlay {
  readonly ownershipOf: (topicId: Uuid) => TopicOwnership
  readonly isMirrored: (topicId: Uuid) => boolean
}

/** Returns undefined unless the topic is a mirror topic. */
export const linkOf = (topic: Topic | undefined): MirrorLink | undefined => topic && linkIn(ownershipOf(topic))

/** Returns whether the topic is a mirror topic, to which only its mirror writes. A sealed topic still is one. */
export const isMirrored = (topic: Topic | undefined): boolean => linkOf(topic) !== undefined

export const mirrorNameOf = (topic: Topic | undefined): string | undefined => linkOf(topic)?.mirror

/** Returns the number of rollbacks of a mirror topic. The term of a promoted topic is in its `PromotionRecord`. */
export const termOf = (topic: Topic): number => linkOf(topic)?.term ?? 0

/** Returns this cluster's offset minus the source's, for a mirror partition's records from `termStartOf` on. */
export const shiftOf = ({ topic, partition }: Partition): number => linkOf(topic)?.shifts[partition] ?? 0

/** Returns this cluster's offset at which the current term of a mirror partition started. It is 0 in term 0. */
export const termStartOf = ({ topic, partition }: Partition): number => linkOf(topic)?.termStarts[partition] ?? 0

/** Returns the hold of a promotion or a rollback. */
export const holdOf = (topic: Topic): Hold | undefined => {
  const state = ownershipOf(topic)
  return "hold" in state ? state.hold : undefined
}

/** Returns the topic's mirror if the topic is held until an operator confirms its owner. */
export const unconfirmedMirrorOf = (topic: Topic): string | undefined => {
  const state = ownershipOf(topic)
  return state.kind === "unconfirmed" ? state.mirror : undefined
}

/** Returns why a client may not change the topic, or undefined if it is not a mirror topic. */
export const mirrorProblem = (topic: Pick<TopicState, "name" | "configs"> | undefined): string | undefined => {
  const mirror = mirrorNameOf(topic)
  return mirror === undefined
    ? undefined
    : `${topic!.name} is a mirror topic of mirror ${mirror}: change it in the source cluster, or run \`meridian mirror promote ${mirror}\` first`
}

/** Returns why the topic accepts no writes and no config changes, or undefined if its owner is known. */
export const unconfirmedProblem = (topic: Pick<TopicState, "name" | "configs">): string | undefined => {
  const mirror = unconfirmedMirrorOf(topic)
  return mirror === undefined
    ? undefined
    : `topic ${topic.name}: writes are refused, because it may have been rolled back to the source in rows that the database has lost: run \`meridian mirror confirm-owner ${mirror} --topic ${topic.name}\` with \`--owner meridian\` or \`--owner source\``
}

/** Returns whether a promotion forbids forwarding writes to the source. A sealed topic stays held until its release. */
export const isHeldForPromotion = (topic: Topic): boolean => {
  const { kind } = ownershipOf(topic)
  return kind === "promoting" || kind === "sealed"
}

/** Returns whether a promotion of the mirror topic is in progress. */
export const isSwitching = (topic: Topic, databaseMs: number): boolean =>
  isHeldForPromotion(topic) || (linkOf(topic)?.drainingUntilMs ?? 0) > databaseMs

/** Returns whether the sequencer refuses writes to a promoted topic, except those that end an open transaction. */
export const isHeldForRollback = (topic: Topic): boolean => isSuspended(ownershipOf(topic))

/** What the log stores about the promotion of a topic whose mirror writes to its source, or did so in an earlier term. */
export interface PromotionRecord {
  readonly topicId: Uuid
  readonly mirror: string
  readonly topic: string
  readonly sourceTopic: string
  /** The topic's id at the source, or undefined if the source has no topic ids. */
  readonly sourceTopicId: string | undefined
  /** The term in which the topic was promoted. */
  readonly term: number
  /** Whether the topic's new records are written to the source. */
  readonly isFedBack: boolean
  /** Set if the source may have acknowledged forwarded writes that were not copied before the promotion. */
  readonly isUndrained?: true
  /**
   * For each partition, the offset of the first record after the promotion, in this cluster and at the source. A
   * partition that was added later has no entry, and starts at 0 in both clusters.
   */
  readonly offsets: ReadonlyArray<number>
  readonly sourceOffsets: ReadonlyArray<number>
  /** For each partition, the number of abort markers that the promotion wrote just before `offsets`. */
  readonly aborted: ReadonlyArray<number>
}

const PREFIX = "promoted/"

export const promotionResourceOf = (topicId: Uuid): ConfigResource => ({ type: "broker", name: PREFIX + topicId })

export const isPromotionResource = ({ type, name }: ConfigResource): boolean =>
  type === "broker" && name.startsWith(PREFIX)

/**
 * Returns the record of a topic that is promoted now. A record is written while its topic is still sealed, and
 * outlives a rollback, so it does not apply while the topic is a mirror topic.
 */
export const promotionOf = (
  state: Pick<BaseView, "configsOf">,
  topic: Pick<TopicState, "topicId" | "configs">
): PromotionRecord | undefined => (isMirrored(topic) ? undefined : lastPromotionOf(state, topic.topicId))

/** Returns whether a mirror copies the topic's new records, in either direction. Groups can then read it in both clusters. */
export const isInBothClusters = (
  state: Pick<BaseView, "configsOf">,
  topic: Pick<TopicState, "topicId" | "configs">
): boolean => isMirrored(topic) || promotionOf(state, topic)?.isFedBack === true

/** Returns the record of the topic's last promotion, even if the topic has been rolled back or deleted since. */
export const lastPromotionOf = (state: Pick<BaseView, "configsOf">, topicId: Uuid): PromotionRecord | undefined =>
  decodePromotion(state.configsOf(promotionResourceOf(topicId)))

/** Returns the record that the resource holds, or undefined if it holds none. */
export const promotionIn = (
  state: Pick<BaseView, "configsOf">,
  resource: ConfigResource
): PromotionRecord | undefined =>
  isPromotionResource(resource) ? decodePromotion(state.configsOf(resource)) : undefined

/** Returns `lastPromotionOf` for all topics of the mirror that have a record. */
export const lastPromotionsOf = (
  state: Pick<BaseView, "configured" | "configsOf">,
  mirror: string
): ReadonlyArray<PromotionRecord> =>
  state
    .configured("broker")
    .flatMap((resource) => promotionIn(state, resource) ?? [])
    .filter((record) => record.mirror === mirror)

/** Returns the promoted topics whose new records the mirror writes to its source. */
export const fedBackTopicsOf = (
  state: Pick<BaseView, "configured" | "configsOf" | "topicById">,
  mirror: string
): ReadonlyArray<{ readonly topic: TopicState; readonly promotion: PromotionRecord }> =>
  lastPromotionsOf(state, mirror).flatMap((promotion) => {
    const topic = state.topicById(promotion.topicId)
    return topic !== undefined && promotionOf(state, topic)?.isFedBack === true ? [{ topic, promotion }] : []
  })

type StoredFacts = Omit<PromotionRecord, "offsets" | "sourceOffsets" | "aborted">

/** The source's offsets are stored as differences, which are mostly 0, so that thousands of partitions fit. */
export const encodePromotion = ({ offsets, sourceOffsets, aborted, ...facts }: PromotionRecord): Configs =>
  new Map([
    ["facts", JSON.stringify(facts satisfies StoredFacts)],
    ["offsets", numbersText(offsets)],
    ["shifts", numbersText(offsets.map((offset, partition) => offset - sourceOffsets[partition]!))],
    ["aborted", numbersText(aborted)]
  ])

const decodePromotion = memoized((configs: Configs): PromotionRecord | undefined => {
  const facts = configs.get("facts")
  if (facts === undefined) return undefined
  const [offsets, shifts] = [numbersIn(configs.get("offsets")), numbersIn(configs.get("shifts"))]
  return {
    ...(JSON.parse(facts) as StoredFacts),
    offsets,
    sourceOffsets: offsets.map((offset, partition) => offset - shifts[partition]!),
    aborted: numbersIn(configs.get("aborted"))
  }
})
