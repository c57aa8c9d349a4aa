/**
 * Ends the hold that a recovery has placed on a topic whose owner it cannot know (recovery/recovered-owners.ts).
 *
 * If the source is the owner, the topic is deleted, and the mirror copies it again. It cannot become a mirror topic in
 * place, because the recovered records can differ from the source's in their number and order. Only a successful
 * rollback leaves every record at the source, so the command first checks that they are there.
 */
import { constTrue } from "effect/Function"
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
import { pinIn, pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { offsetAt } from "#core/client/admin/topics.ts"
import { abortSearchOf } from "#core/fetch/aborted-transactions.ts"
import { type OffsetPair } from "#core/log/features/feeds/feed-progress.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { digestOfRecord } from "#core/records/compare-records.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { storedDocumentOf } from "../mirrors-in-log.ts"
import { forgetPromotions, promotedOf, type PromotedTopic } from "../promotion/promoted-topics.ts"
import { fetchAt, findSourceTopics } from "../source/source-cluster.ts"
import { changeOwnership } from "./topic-changes.ts"
import { isSelected, renamed } from "../document/topic-patterns.ts"
import { type OffsetRange } from "../verify/compare-batches.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { loadCommitted, readMirrorPartition } from "../verify/verify.ts"
import { eachCommittedRecord } from "./translated-ranges.ts"
import { type MirrorDocument, pinnedSettings } from "../document/mirror-document.ts"
import { effectiveConfigOf } from "../mirrored-topic.ts"
import { sharedPositionOf } from "../carry-over/late-ranges.ts"
import { whileTopic } from "../precondition.ts"

interface Confirmation {
  readonly mirror: string
  readonly owner: "meridian" | "source"
  readonly patterns: ReadonlyArray<string>
  readonly isDryRun: boolean
}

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
  const atSource = yield* findSourceTopics(source, promotedOf(log.state, document.name).keys())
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
  { mirror, owner, patterns, isDryRun }: Confirmation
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
  const document = storedDocumentOf(state, mirror)!
  return topics.flatMap((topic) => lostPinProblem(document, topic, sourceNames.get(topic.name)) ?? [])[0]
}

/** Returns an error message if a topic was pinned after its promotion, and the mirror would not pin its next copy. */
const lostPinProblem = (
  document: MirrorDocument,
  { name, configs }: Pick<TopicState, "name" | "configs">,
  sourceTopic: string | undefined
): string | undefined => {
  const region = pinnedRegionOf(configs)
  // The placement is inherited through the name, and the document's placement overrides it.
  const keepsName = sourceTopic === undefined || renamed(document.topics.rename, sourceTopic) === name
  const next = new Map([...(keepsName ? configs : []), ...pinnedSettings(document)])
  if (region === undefined || pinnedRegionOf(next) === region) return undefined
  const fix = keepsName ? `remove settings.${PLACEMENT_CONFIG} from` : "restore its name with topics.rename in"
  return `topic ${name} is pinned to ${region}, but its next copy would not be: ${fix} the mirror file first`
}

/** The topics are deleted last, so that an interrupted command can select them again. */
const discardTopics = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  mirror: string,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<void, Failure> {
  const sourceNames = sourceNamesOf(log.state, mirror)
  const isDue = ({ topicId }: TopicState): Precondition =>
    whileTopic(topicId, (state) => {
      const topic = state.topicById(topicId)
      return topic !== undefined && unconfirmedMirrorOf(topic) !== undefined
    })
  const sourceTopicOf = ({ name }: TopicState): string => sourceNames.get(name) ?? name
  const notes = topics.map((each) => ({ topicId: each.topicId, sourceTopic: sourceTopicOf(each), isDue: isDue(each) }))
  yield* forgetPromotions(log, mirror, notes)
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
    { concurrency: mirrorLimits.mirrorRecordsAtOnce, discard: true }
  )
})

/** One range that contains all unshared records of a partition. It is empty if there are none. */
interface Unshared extends OffsetRange {
  /** Why the records were not compared, or not all of them. */
  readonly doubt?: string | undefined
}

const UNFINISHED = "the comparison has reached its limit of time or memory"

const allRecordsOf = ({ logStartOffset, highWatermark }: PartitionState, doubt: string): Unshared => ({
  offset: logStartOffset,
  endOffset: highWatermark,
  doubt
})

/**
 * Finds the records of a recovered partition that its source is not shown to have.
 *
 * The log shows how far the partition was copied or fed before it lost rows. A salvage can change the offsets and
 * the order of the later records, so they are matched by content with the source's records after that position.
 *
 * Invariant: a record that could not be compared counts as unshared.
 */
const findUnshared = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  promoted: PromotedTopic,
  untilMs: number
): Effect.fn.Return<Unshared, Failure> {
  if ((yield* monotonicMs) >= untilMs) return allRecordsOf(state, UNFINISHED)
  const place = { topic: promoted.sourceTopic, partition: state.partition }
  const sourceStart = yield* offsetAt(mirror.source, place, "earliest", mirrorLimits.mirrorQueryMs)
  const sourceEnd = yield* offsetAt(mirror.source, place, "latest", mirrorLimits.mirrorQueryMs)
  const shared = sharedPositionOf(mirror.log.state, { promoted, state })
  if (sourceEnd < shared.sourceOffset) return allRecordsOf(state, "the source has truncated a partition")
  const later = yield* compareFrom(mirror, state, shared, { place, sourceStart, sourceEnd, untilMs })
  const deletedEnd = Math.min(shared.offset, yield* findDeletedEnd(mirror, state, sourceStart))
  if (deletedEnd <= state.logStartOffset) return later
  return { ...later, offset: state.logStartOffset, endOffset: Math.max(deletedEnd, later.endOffset) }
})

/** Returns this cluster's offset after the last record that the source has deleted, which may be a carried one. */
const findDeletedEnd = Effect.fnUntraced(function* (mirror: OpenMirror, state: PartitionState, sourceStart: number) {
  if (sourceStart === 0) return 0
  const { detours } = mirror.log.state.offsetMaps.get(state.topic.topicId, state.partition)
  const carriedEnd = detours.findLast(({ sourceOffset }) => sourceOffset < sourceStart)?.offset ?? 0
  return Math.max(carriedEnd, yield* toLocalOffset(mirror, state, sourceStart))
})

interface Search {
  readonly place: PartitionPlace
  readonly sourceStart: number
  readonly sourceEnd: number
  readonly untilMs: number
}

/** Each step reads the cluster with fewer unmatched records, so partitions in a similar order need little memory. */
const compareFrom = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  shared: OffsetPair,
  { place, sourceStart, sourceEnd, untilMs }: Search
): Effect.fn.Return<Unshared, Failure> {
  const { mirrorMatchBytes: bytesMax, mirrorUnmatchedMax } = mirrorLimits
  const { timestampType } = effectiveConfigOf(mirror.log.state, state.topic)
  const [here, there, endOffset] = [new Unmatched(), new Unmatched(), state.highWatermark]
  const match = (record: RecordCursor, own: Unmatched, other: Unmatched): void => {
    const digest = digestOfRecord(record, timestampType === "append" ? 0 : record.timestamp)
    if (!other.remove(digest)) own.add(digest, record.offset)
  }
  const readHere = Effect.fnUntraced(function* (offset: number) {
    const search = abortSearchOf(state, offset)
    const { batches, nextOffset } = yield* readMirrorPartition(mirror, state, { offset, endOffset, bytesMax })
    yield* visitRecords(batches, yield* loadCommitted(mirror, search, batches), (record, isCarried) => {
      // The last header of a carried record is its offset at the source.
      const isAtSource = isCarried && Number(String(record.headers().at(-1)?.value)) >= sourceStart
      if (record.offset >= offset && !isAtSource) match(record, here, there)
    })
    return nextOffset
  })
  const readThere = Effect.fnUntraced(function* (offset: number) {
    const start = { ...place, offset }
    const { batches, nextOffset } = yield* fetchAt(mirror.source, start, bytesMax, { isReadCommitted: true })
    yield* visitRecords(batches, constTrue, (record) => {
      if (record.offset >= offset) match(record, there, here)
    })
    // An open transaction hides the remaining records.
    return nextOffset > offset ? nextOffset : sourceEnd
  })
  let [offset, sourceOffset] = [shared.offset, Math.max(shared.sourceOffset, sourceStart)]
  for (;;) {
    offset = Math.max(offset, state.logStartOffset)
    const [hasMoreHere, needsSource] = [offset < endOffset, here.size > 0 && sourceOffset < sourceEnd]
    if (!hasMoreHere && !needsSource) return here.range()
    if (here.size + there.size > mirrorUnmatchedMax || (yield* monotonicMs) >= untilMs)
      return { offset: Math.min(offset, here.range().offset), endOffset, doubt: UNFINISHED }
    if (needsSource && (!hasMoreHere || there.size < here.size)) sourceOffset = yield* readThere(sourceOffset)
    else offset = yield* readHere(offset)
  }
})

const visitRecords = (...args: Parameters<typeof eachCommittedRecord>): Effect.Effect<void, MirrorError> =>
  tryInSlices(
    eachCommittedRecord(...args),
    (cause) => new MirrorError({ message: `a batch cannot be read: ${String(cause)}` })
  )

/** The records of one cluster that have no counterpart yet. Each of several equal records needs its own. */
class Unmatched {
  size = 0
  readonly #offsetsByDigest = new Map<string, Array<number>>()

  add(digest: string, offset: number): void {
    this.#offsetsByDigest.getOrInsert(digest, []).push(offset)
    this.size += 1
  }

  remove(digest: string): boolean {
    const offsets = this.#offsetsByDigest.get(digest)
    if (offsets === undefined) return false
    offsets.shift()
    if (offsets.length === 0) this.#offsetsByDigest.delete(digest)
    this.size -= 1
    return true
  }

  range(): OffsetRange {
    let [offset, endOffset] = [Infinity, 0]
    for (const offsets of this.#offsetsByDigest.values()) {
      offset = Math.min(offset, offsets[0]!)
      endOffset = Math.max(endOffset, offsets.at(-1)! + 1)
    }
    return { offset, endOffset }
  }
}
