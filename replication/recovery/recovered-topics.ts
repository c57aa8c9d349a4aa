/**
 * Creates the topics and partitions that a salvaged segment has records for, but that the log lacks. A segment contains a
 * topic's id and not its name, so the name comes from `--topic-name`, or is `recovered-ID`.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState, type TopicState } from "#core/log/state/log-state.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { collisionKey, topicNameProblem } from "#core/model/topic-name.ts"
import { PLACEMENT_CONFIG, placementText, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { parseUuid, type Uuid } from "#core/model/uuid.ts"
import { type FoundCommit } from "./found-commit.ts"
import { buildSkip } from "./precautions.ts"
import { type SalvageError, type SalvageParts } from "./salvage-parts.ts"
import { type CreatePartitions, type CreateTopic } from "#core/log/features/topics/format.ts"

type TopicNames = SalvageParts["topicNames"]

/**
 * The configs of a recreated topic, whose original configs are lost. With these configs, no record is deleted until the
 * operator has set the original ones again.
 */
const KEEP_ALL_RECORDS = [
  ["cleanup.policy", "delete"],
  ["retention.bytes", "-1"],
  ["retention.ms", "-1"]
] as const

/** Parses the values of `--topic-name`, or returns a message that describes the first invalid one. */
export const parseTopicNames = (values: ReadonlyArray<string>, state: MutableLogState): OrProblem<TopicNames> => {
  const names = new Map<Uuid, string>()
  for (const value of values) {
    const [id = "", name = ""] = value.split(/=(.*)/)
    const topicId = parseUuid(id)
    if (topicId === undefined) return `--topic-name ${value}: write ID=NAME, with the topic id that the dry run prints`
    const problem = topicNameProblem(name) ?? nameConflict(state, names, { topicId, name })
    if (problem !== undefined) return `--topic-name ${value}: ${problem}`
    names.set(topicId, name)
  }
  return names
}

const nameConflict = (
  state: MutableLogState,
  names: TopicNames,
  { topicId, name }: Pick<TopicState, "topicId" | "name">
): string | undefined => {
  const existing = state.topicById(topicId)
  if (existing !== undefined) return existing.name === name ? undefined : `the topic exists as ${existing.name}`
  if (isInternalTopic(name)) return "an internal topic has this name: choose a different one"
  if (names.has(topicId)) return "the id is given twice"
  const key = collisionKey(name)
  const isTaken =
    state.topicByCollisionKey(key) !== undefined || names.values().some((other) => collisionKey(other) === key)
  return isTaken ? "another topic has this name: choose a different one" : undefined
}

/** If the log refuses a topic, for example because it has deleted it, it refuses the topic's records too. */
export const createMissingPartitions = Effect.fnUntraced(function* (
  parts: SalvageParts,
  commits: ReadonlyArray<FoundCommit>
): Effect.fn.Return<void, SalvageError> {
  const { state, recovery, ledger, skipCount } = parts
  const places = commits.flatMap(({ command, bucketSet }) =>
    command.runs.flatMap(({ topicId, partition }) => {
      const topic = state.topicById(topicId)
      // With more partitions than its source, a mirror would conclude that the source's topic was recreated.
      const isReady = isMirrored(topic) || (topic?.partitions[partition]?.highWatermark ?? 0) > 0
      return isReady ? [] : [{ topicId, partition, bucketSet }]
    })
  )
  const byTopic = Map.groupBy(places, (place) => place.topicId)
  const creations = Array.from(byTopic, ([topicId, some]) => buildCreation(parts, topicId, some))
  for (const some of chunksOf(creations, logLimits.commandsPerEntry)) yield* recovery.submitAll(some)
  // All other partitions have skipped offsets, so this also finds those that an interrupted command has created.
  const added = [...byTopic.keys()].flatMap(
    (topicId) => state.topicById(topicId)?.partitions.filter(({ highWatermark }) => highWatermark === 0) ?? []
  )
  for (const { topic, partition } of added) ledger.partitionsAdded(topic.topicId, partition)
  yield* recovery.clearPages(added)
  for (const some of chunksOf(added, logLimits.markersPerEntry)) yield* recovery.submit(buildSkip(some, skipCount))
})

const buildCreation = (
  { state, topicNames }: SalvageParts,
  topicId: Uuid,
  places: ReadonlyArray<{ readonly partition: number; readonly bucketSet: string }>
): CreateTopic | CreatePartitions => {
  const partitions = 1 + places.reduce((highest, { partition }) => Math.max(highest, partition), 0)
  if (state.topicById(topicId) !== undefined) return { kind: "create-partitions", topicId, partitions, mayBeDone: true }
  const name = topicNames.get(topicId) ?? `recovered-${topicId}`
  const region = places.map(({ bucketSet }) => regionOfLocalSet(bucketSet)).find((each) => each !== undefined)
  const pin = region === undefined ? [] : [[PLACEMENT_CONFIG, placementText({ kind: "local", region })] as const]
  return { kind: "create-topic", topicId, name, partitions, configs: [...KEEP_ALL_RECORDS, ...pin] }
}
