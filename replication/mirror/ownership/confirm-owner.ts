/**
 * Ends the hold that a recovery has placed on a topic whose owner it cannot know (recovery/recovered-owners.ts).
 *
 * If the source is the owner, the topic is deleted, and the mirror copies it again. It cannot become a mirror topic in
 * place, because the recovered records can differ from the source's in their number and order. Only a successful
 * rollback leaves every record at the source, so the command first checks that they are there.
 */
import { Effect } from "effect"
import { invalid } from "#core/server/cluster-commands.ts"
import { inSnapshotText } from "#core/agent/topics/snapshot-holds.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { buildVacancyChange, vacancyOf } from "#core/log/features/ownership/reserved-names.ts"
import { unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import { limits } from "#core/model/limits.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { firstItemsText } from "#core/model/text/formatting.ts"
import { pinIn } from "#core/model/topic-placement.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, MirrorError } from "../mirror-error.ts"
import { lostPinProblem } from "../document/mirror-placement.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { mirrorIn, mirrorResource } from "../mirrors-in-log.ts"
import { forgetPromotions, promotedOf } from "../promotion/promoted-topics.ts"
import { listSourceTopics } from "../source/source-cluster.ts"
import { changeOwnership } from "./topic-changes.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { allRecordsOf, findUnshared, type Unshared } from "./unshared-records.ts"

interface Confirmation {
  readonly mirror: string
  readonly owner: "meridian" | "source"
  readonly patterns: ReadonlyArray<string>
  readonly isDryRun?: boolean
}

const isUnconfirmed = (topic: TopicState | undefined): boolean =>
  topic !== undefined && unconfirmedMirrorOf(topic) !== undefined

export const unconfirmedTopicsOf = (state: Pick<LogState, "topics">, mirror: string): ReadonlyArray<TopicState> =>
  state.topics().filter((topic) => unconfirmedMirrorOf(topic) === mirror)

export const sourceNamesOf = (state: LogState, mirror: string): ReadonlyMap<string, string> =>
  new Map(Array.from(promotedOf(state, mirror).values(), ({ topic, sourceTopic }) => [topic, sourceTopic]))

/** Fails unless the source has each selected topic, with the id that it had at the promotion, and with all its records. */
export const checkSourceCopies = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  patterns: ReadonlyArray<string>
): Effect.fn.Return<void, Failure> {
  const { document, source, log } = mirror
  const untilMs = (yield* monotonicMs) + mirrorLimits.mirrorMatchMs
  const atSource = new Map((yield* listSourceTopics(source)).map((each) => [each.name, each]))
  const promotions = new Map(Array.from(promotedOf(log.state, document.name).values(), (each) => [each.topic, each]))
  const compare = Effect.fnUntraced(function* (state: PartitionState): Effect.fn.Return<Unshared> {
    const { name } = state.topic
    const promoted = promotions.get(name)
    if (promoted?.sourceTopicId === undefined) return allRecordsOf(state, `the id of ${name} at the source is unknown`)
    const there = atSource.get(promoted.sourceTopic)
    if (there?.topicId !== promoted.sourceTopicId)
      return allRecordsOf(state, `the source has deleted or recreated ${name}`)
    if (state.partition >= there.partitions) return allRecordsOf(state, `${name} has fewer partitions at the source`)
    return yield* Effect.catch(findUnshared(mirror, state, promoted, untilMs), (error) =>
      Effect.succeed(allRecordsOf(state, failureText(error)))
    )
  })
  const partitions = unconfirmedTopicsOf(log.state, document.name).flatMap((topic) =>
    isSelected(patterns, topic.name) ? topic.partitions : []
  )
  const found = yield* Effect.forEach(partitions, compare, { concurrency: mirrorLimits.mirrorMatchesAtOnce })
  const ranges = partitions.flatMap(({ topic, partition }, index) => {
    const { offset, endOffset } = found[index]!
    return offset < endOffset ? [`${topic.name}/${partition} offsets ${offset} to ${endOffset - 1}`] : []
  })
  const doubt = found.find((each) => each.doubt !== undefined)?.doubt
  const reasons = [...(ranges.length > 0 ? [unsharedText(ranges)] : []), ...(doubt === undefined ? [] : [doubt])]
  if (reasons.length > 0)
    return yield* new MirrorError({ message: `${reasons.join("; ")}; \`--owner meridian\` keeps the records` })
})

/** The list leaves room for the advice, because a response truncates its error message. */
const unsharedText = (ranges: ReadonlyArray<string>): string => {
  let room = limits.errorMessageLengthMax * 0.6
  const shown = ranges.filter((text) => (room -= `${text}, `.length) >= 0)
  return `the source is not shown to have all records of ${firstItemsText(shown, ranges.length)}`
}

/** Returns the names of the selected topics whose owner was unconfirmed. */
export const confirmOwner = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  { mirror, owner, patterns, isDryRun = false }: Confirmation
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const { state } = log
  const topics = unconfirmedTopicsOf(state, mirror).filter(({ name }) => isSelected(patterns, name))
  const names = topics.map(({ name }) => name).toSorted()
  const problem = owner === "source" ? discardProblem(state, mirror, topics) : undefined
  if (problem !== undefined) return yield* invalid(problem)
  if (isDryRun) return names
  if (owner === "meridian") yield* changeOwnership(log, topics, () => ({ kind: "confirm" }))
  else yield* discardTopics(log, mirror, topics)
  const failed = topics.find(({ topicId }) => (state.topicById(topicId) === undefined) !== (owner === "source"))
  if (failed === undefined) return names
  return yield* new MirrorError({
    message: `another command has changed topic ${failed.name} meanwhile: see \`meridian mirror status ${mirror}\``
  })
})

const discardProblem = (state: LogState, mirror: string, topics: ReadonlyArray<TopicState>): string | undefined => {
  const inSnapshot = topics.find(({ topicId }) => state.snapshots.includes(topicId))
  if (inSnapshot !== undefined) return inSnapshotText(state, inSnapshot)
  const sourceNames = sourceNamesOf(state, mirror)
  const { document } = mirrorIn(state.configsOf(mirrorResource(mirror)))!
  return topics.flatMap((topic) => lostPinProblem(document, topic, sourceNames.get(topic.name)) ?? [])[0]
}

/** The topics are deleted last, so that an interrupted command can select them again. */
const discardTopics = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  mirror: string,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<void, Failure> {
  const sourceNames = sourceNamesOf(log.state, mirror)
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
    Effect.fnUntraced(function* (topic) {
      yield* submitWhile(log, isDue(topic), { kind: "delete-topic", topicId: topic.topicId, mayBeDone: true })
      // The sequencer does not know the source topic of an unconfirmed topic, and a pin needs it to follow a rename.
      const [vacancy, sourceTopic] = [vacancyOf(log.state, topic.name), sourceNames.get(topic.name)]
      if (vacancy.kind === "free" || vacancy.sourceTopic !== undefined) return
      if (sourceTopic === undefined || pinIn(vacancy.placement) === undefined) return
      yield* log.submit(buildVacancyChange(log.state, topic.name, { ...vacancy, sourceTopic }))
    }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true }
  )
})
