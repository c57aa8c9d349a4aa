/**
 * Ends the hold that a recovery has placed on a topic whose owner it cannot know (recovery/recovered-owners.ts).
 *
 * If the source is the owner, the topic is deleted, and the mirror copies it again. It cannot become a mirror topic in
 * place, because the recovered records can differ from the source's in their number and order. A rollback has left
 * every record at the source.
 */
import { Effect } from "effect"
import { invalid } from "#core/agent/cluster-commands.ts"
import { inSnapshotText } from "#core/agent/snapshot-holds.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { unconfirmedMirrorOf } from "#core/log/state/topic-ownership.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { lostPinProblem } from "../mirror-placement.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { mirrorIn, mirrorResource } from "../mirrors-in-log.ts"
import { type Precondition, submitWhile } from "../precondition.ts"
import { forgetPromotions, promotedOf } from "../promoted-topics.ts"
import { listSourceTopics } from "../source-cluster.ts"
import { changeOwnership } from "../topic-changes.ts"
import { isSelected } from "../topic-patterns.ts"

interface Confirmation {
  readonly mirror: string
  readonly owner: unknown
  readonly patterns: ReadonlyArray<string>
}

const isUnconfirmed = (topic: TopicState | undefined): boolean =>
  topic !== undefined && unconfirmedMirrorOf(topic) !== undefined

export const unconfirmedTopicsOf = (state: Pick<LogState, "topics">, mirror: string): ReadonlyArray<TopicState> =>
  state.topics().filter((topic) => unconfirmedMirrorOf(topic) === mirror)

const sourceNamesOf = (state: LogState, mirror: string): ReadonlyMap<string, string> =>
  new Map(Array.from(promotedOf(state, mirror).values(), ({ topic, sourceTopic }) => [topic, sourceTopic]))

/** Fails unless the source still has each selected topic, with the id that it had at the promotion. */
export const checkSourceCopies = Effect.fnUntraced(function* (
  { document, source, log: { state } }: OpenMirror,
  patterns: ReadonlyArray<string>
): Effect.fn.Return<void, Failure> {
  const ids = new Map((yield* listSourceTopics(source)).map(({ name, topicId }) => [name, topicId]))
  const promoted = new Map(Array.from(promotedOf(state, document.name).values(), (each) => [each.topic, each]))
  for (const { name } of unconfirmedTopicsOf(state, document.name).filter((each) => isSelected(patterns, each.name))) {
    const { sourceTopic = name, sourceTopicId } = promoted.get(name) ?? {}
    if (sourceTopicId !== undefined && sourceTopicId === ids.get(sourceTopic)) continue
    const message =
      sourceTopicId === undefined
        ? `the id of ${name} at the source is unknown, so check yourself that the source still has its records`
        : `the source has deleted or recreated ${name}, so only \`--owner meridian\` keeps its records`
    return yield* new MirrorError({ message })
  }
})

/** Returns the names of the selected topics whose owner was unconfirmed. */
export const confirmOwner = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  { mirror, owner, patterns }: Confirmation
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const { state } = log
  if (owner !== "meridian" && owner !== "source") return yield* invalid("owner: must be meridian or source")
  const topics = unconfirmedTopicsOf(state, mirror).filter(({ name }) => isSelected(patterns, name))
  if (owner === "meridian") yield* changeOwnership(log, topics, () => ({ kind: "confirm" }))
  else yield* discardTopics(log, mirror, topics)
  const failed = topics.find(({ topicId }) => (state.topicById(topicId) === undefined) !== (owner === "source"))
  if (failed === undefined) return topics.map(({ name }) => name).toSorted()
  return yield* new MirrorError({
    message: `another command has changed topic ${failed.name} meanwhile: see \`meridian mirror status ${mirror}\``
  })
})

/** The topics are deleted last, so that an interrupted command can select them again. */
const discardTopics = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  mirror: string,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<void, Failure> {
  const inSnapshot = topics.find(({ topicId }) => log.state.snapshots.includes(topicId))
  if (inSnapshot !== undefined) return yield* invalid(inSnapshotText(log.state, inSnapshot))
  const sourceNames = sourceNamesOf(log.state, mirror)
  const { document } = mirrorIn(log.state.configsOf(mirrorResource(mirror)))!
  const [unpinned] = topics.flatMap((topic) => lostPinProblem(document, topic, sourceNames.get(topic.name)) ?? [])
  if (unpinned !== undefined) return yield* invalid(unpinned)
  const isDue =
    ({ topicId }: TopicState): Precondition =>
    (state) =>
      isUnconfirmed(state.topicById(topicId)) ? [{ type: "topic", name: topicId }] : undefined
  // The notes of several topics share a resource, so they are changed one at a time.
  for (const topic of topics) {
    const sourceTopic = sourceNames.get(topic.name) ?? topic.name
    yield* forgetPromotions(log, isDue(topic), { mirror, topicId: topic.topicId, sourceTopic })
  }
  yield* Effect.forEach(
    topics,
    (topic) => submitWhile(log, isDue(topic), { kind: "delete-topic", topicId: topic.topicId, mayBeDone: true }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true }
  )
})
