/** Reads how a mirror topic relates to its source topic (core/model/ownership.ts) [pure]. */
import { type PartitionOffset, type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { linkOf, ownershipOf } from "#core/log/features/ownership/topic-ownership.ts"
import { agentsForRole } from "#core/model/agent-profile.ts"
import { isForeignTopic } from "#core/model/topic-placement.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { firstItemsText } from "#core/model/text/formatting.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { mirrorLimits } from "./limits.ts"

type Topic = Pick<TopicState, "configs">

export const sourceNameOf = (topic: Pick<TopicState, "name" | "configs">): string =>
  linkOf(topic)?.sourceTopic ?? topic.name

export const sourcePlaceOf = ({ topic, partition }: PartitionState): PartitionPlace => ({
  topic: sourceNameOf(topic),
  partition
})

export const placesOf = (topic: string, partitions: number): ReadonlyArray<PartitionPlace> =>
  Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))

export const placeText = ({ topic, partition }: PartitionPlace): string => `${topic}/${partition}`

/** Indexes the offsets by `placeText`. */
export const offsetsByPlace = (offsets: ReadonlyArray<PartitionOffset>): ReadonlyMap<string, number> =>
  new Map(offsets.map((each) => [placeText(each), each.offset]))

/** Returns the agents that copy the topic's partitions. A pinned topic has none while its region is down. */
export const copiersOf = (topic: Topic, members: ReadonlyArray<AgentRecord>): ReadonlyArray<AgentRecord> => {
  const candidates = members.filter(({ region }) => !isForeignTopic(topic, region))
  return agentsForRole("mirror", candidates)
}

export const effectiveConfigOf = (
  state: Pick<LogState, "configsOf">,
  { configs }: Topic
): ReturnType<typeof effectiveTopicConfig> => effectiveTopicConfig(configs, state.configsOf(ALL_BROKERS))

export const isSealed = (topic: Topic): boolean => ownershipOf(topic).kind === "sealed"

export const isTransactional = (topic: Topic): boolean => linkOf(topic)?.isTransactional === true

export const divergedOf = (topic: Topic): ReadonlyArray<number> => linkOf(topic)?.diverged ?? []

/**
 * Returns the offset at which mirroring started, for each partition. Partitions that were added later have no entry,
 * and start at 0.
 */
export const startOffsetsOf = (topic: Topic): ReadonlyArray<number> => linkOf(topic)?.startOffsets ?? []

/** Returns whether a source topic no longer has the id that was recorded for it. Old brokers have no topic ids. */
export const hasNewId = (recordedId: string | undefined, sourceId: string): boolean =>
  sourceId !== UUID_ZERO && (recordedId ?? sourceId) !== sourceId

/** Returns whether the source of a mirror topic was deleted and created again. `sourceId` is its current id. */
export const isRecreated = (topic: Topic, sourceId: string): boolean => hasNewId(linkOf(topic)?.sourceTopicId, sourceId)

/** Returns the message for a mirror topic that has diverged from its source. It lists the operator's two options. */
export const divergedText = (mirror: string, topic: string): string =>
  `the source has truncated or recreated the topic: ${choicesText(mirror, topic)}`

export const goneText = (mirror: string, topic: string): string =>
  `the source has deleted the topic, or hides it from the mirror's user: ${choicesText(mirror, topic)}`

const choicesText = (mirror: string, topic: string): string =>
  `discard the mirror topic with \`meridian mirror restart ${mirror} --topic ${topic}\`, or keep it with \`meridian mirror promote ${mirror} --without-source --topic ${topic}\``

export const namesText = (names: ReadonlyArray<string>, total: number = names.length): string =>
  firstItemsText(names.slice(0, mirrorLimits.mirrorNamesShown), total)

export const COPY_ADVICE =
  "if you need those records, copy them with another mirror before you retire the source, and give that mirror topics.rename and the topic's meridian.placement under `settings`"
