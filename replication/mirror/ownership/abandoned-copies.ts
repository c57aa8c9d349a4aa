/**
 * Finds the topics that lack abandoned records of which a mirror's source has a copy, possibly the last one.
 *
 * The log shows which abandoned offsets the two clusters have shared. Those count as recoverable until a check of the
 * source shows that it lacks them, so an unreachable source never hides them.
 */
import { Effect } from "effect"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { promotedTopicsOf, sharedPositionOf } from "../carry-over/late-ranges.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type Failure } from "../mirror-error.ts"
import { type Observed } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { COPY_ADVICE, hasNewId } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { sharedEndOf, toSourceRanges } from "../offsets/translation.ts"
import { hasDiverged, recordedIdOf, sourceTopicOf, syncedTopicsOf } from "../offsets/two-way-topics.ts"
import { findSourceGaps } from "./deleted-at-source.ts"
import { findAbsentTopics, findSourceTopics, withSourceOffsets } from "../source/source-cluster.ts"
import { isIncluded, isSelected } from "../document/topic-patterns.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"

export interface AbandonedCopy {
  readonly topic: string
  /** The first step that recovers the records. `copy` needs another mirror, because the topic has no way back. */
  readonly fix: "restart" | "rollback" | "copy"
  /** Whether a check has shown that the mirror can copy all intact records again. If not, the advice is always a copy. */
  readonly isReplaceable: boolean
}

/** Returns the abandoned ranges between the log start offset and `nextOffset`. */
const lostRangesOf = (log: LogState, state: PartitionState, nextOffset = sharedEndOf(log, state)) =>
  log.abandoned.rangesIn(state, { baseOffset: state.logStartOffset, nextOffset })

/** Takes a mirror topic, or a topic that is fed back. */
export const lacksSharedRecords = (log: LogState, { partitions }: TopicState): boolean =>
  partitions.some((state) => lostRangesOf(log, state).length > 0)

/** `check` is the result of `observeAbandoned`, if there is one. */
export const abandonedCopiesOf = (
  log: LogState,
  mirror: string,
  check: Observed["abandoned"]
): ReadonlyArray<AbandonedCopy> => {
  if (log.abandoned.all.length === 0) return []
  const current = check?.abandonments === log.abandoned.all.length ? check : undefined
  const [gone, replaceable] = [new Set(current?.goneTopicIds), new Set(current?.replaceableTopicIds)]
  const mirrored = topicsOfMirror(log, mirror).filter((topic) => lacksSharedRecords(log, topic))
  const promoted = promotedTopicsOf(log, mirror).flatMap(({ topic, promoted: note }) => {
    const endOf = (state: PartitionState): number => sharedPositionOf(log, { promoted: note, state }).offset
    return topic.partitions.some((state) => lostRangesOf(log, state, endOf(state)).length > 0) ? [topic] : []
  })
  return [...mirrored, ...promoted]
    .filter(({ topicId }) => !gone.has(topicId))
    .map((topic) => ({ topic: topic.name, fix: fixOf(log, topic), isReplaceable: replaceable.has(topic.topicId) }))
}

const fixOf = (log: LogState, topic: TopicState): AbandonedCopy["fix"] => {
  if (isMirrored(topic)) return "restart"
  const hasWayBack = topic.partitions.every((state) => feedProgressOf(log, state) && !hasDiverged(log, state))
  return hasWayBack ? "rollback" : "copy"
}

/**
 * Finds those of the mirror topics and fed-back topics whose abandoned offsets the source may still have, and those among
 * them that a restart would copy again completely. It sends no request unless a topic has abandoned offsets.
 */
export const findRecoverable = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<Record<"recoverable" | "replaceable", ReadonlySet<TopicState>>, Failure> {
  const { log, source, document } = mirror
  const affected = topics.filter((topic) => lacksSharedRecords(log.state, topic))
  if (affected.length === 0) return { recoverable: new Set(), replaceable: new Set() }
  const nameOf = (topic: TopicState): string => sourceTopicOf(log.state, topic)
  const there = yield* findSourceTopics(source, affected.map(nameOf))
  const unlisted = affected.filter((topic) => !there.has(nameOf(topic)))
  const absent = new Set(yield* findAbsentTopics(source, unlisted.map(nameOf)))
  const recoverable = new Set(unlisted.filter((topic) => !absent.has(nameOf(topic))))
  const places = affected.flatMap((topic) => {
    const original = there.get(nameOf(topic))
    const knownId = recordedIdOf(log.state, topic)
    if (original === undefined || hasNewId(knownId, original.topicId)) return []
    const shared = topic.partitions.slice(0, original.partitions)
    return shared.map((state) => ({ topic: original.name, partition: state.partition, state }))
  })
  for (const { state, offset: start } of yield* withSourceOffsets(source, places, "earliest")) {
    const lost = lostRangesOf(log.state, state)
    const isKept = ({ baseOffset, nextOffset }: OffsetRange): boolean => nextOffset > Math.max(baseOffset, start)
    // Records that were carried over have no translation, so any lost range before the end of a carry-over may hold some.
    const { carriedOffset, detours } = log.state.offsetMaps.get(state.topic.topicId, state.partition)
    const mayBeCarried =
      carriedOffset > start && lost.some(({ baseOffset }) => baseOffset < (detours.at(-1)?.offset ?? 0))
    if (mayBeCarried || (yield* toSourceRanges(mirror, state, lost)).some(isKept)) recoverable.add(state.topic)
  }
  const hasAllPartitions = (topic: TopicState) => (there.get(nameOf(topic))?.partitions ?? 0) >= topic.partitions.length
  const copied = [...recoverable].filter(
    (topic) => isIncluded(document.topics, nameOf(topic)) && hasAllPartitions(topic)
  )
  const gaps = yield* findSourceGaps(mirror, copied)
  return { recoverable, replaceable: new Set(copied.filter((topic) => !gaps.has(topic))) }
})

/** Reports the topics whose abandoned records the source lacks too, and those that a restart can replace. */
export const observeAbandoned = Effect.fnUntraced(function* (mirror: OpenMirror): Effect.fn.Return<Observed, Failure> {
  const { state } = mirror.log
  const abandonments = state.abandoned.all.length
  if (abandonments === 0) return {}
  const affected = syncedTopicsOf(state, mirror.document.name).filter((topic) => lacksSharedRecords(state, topic))
  const { recoverable, replaceable } = yield* findRecoverable(mirror, affected)
  const goneTopicIds = affected.filter((topic) => !recoverable.has(topic)).map(({ topicId }) => topicId)
  const replaceableTopicIds = Array.from(replaceable, ({ topicId }) => topicId)
  return { abandoned: { abandonments, goneTopicIds, replaceableTopicIds } }
})

export const LACKS_ABANDONED = "it lacks abandoned records that the source may still have"

/** Describes the problem and its fix, without the topic's name as a prefix. */
export const abandonedCopyText = (
  { name, start }: Pick<MirrorDocument, "name" | "start">,
  { topic, fix, isReplaceable }: AbandonedCopy
): string => {
  if (fix === "copy") return `${LACKS_ABANDONED}: ${COPY_ADVICE}`
  const command = (action: string, flag = ""): string => `\`meridian mirror ${action} ${name}${flag} --topic ${topic}\``
  const steps = [
    ...(start === "latest" ? ["apply the mirror file with `start: earliest`"] : []),
    ...(fix === "rollback" ? [`run ${command("rollback")}`] : []),
    `run ${command("restart")}`
  ]
  const recovery = isReplaceable
    ? `to replace the topic with the source's records, ${steps.join(" and then ")}, which also deletes its committed offsets in this cluster. A group whose offset at the source has passed the gap reads these records only if you reset that offset`
    : `a restart may delete the last copy of other records, so ${COPY_ADVICE}`
  const proceed = command(fix === "restart" ? "promote" : "end-feed", " --allow-abandoned")
  return `${LACKS_ABANDONED}: ${recovery}. To leave the gap in this topic, run ${proceed}`
}

/** Returns a refusal for each selected topic that would lose its way back to abandoned records. */
export const endFeedRefusals = (
  document: MirrorDocument,
  { abandonedCopies = [] }: { readonly abandonedCopies?: ReadonlyArray<AbandonedCopy> },
  patterns: ReadonlyArray<string>
): ReadonlyArray<string> =>
  abandonedCopies
    .filter(({ topic, fix }) => fix === "rollback" && isSelected(patterns, topic))
    .map((copy) => `topic ${copy.topic}: ${abandonedCopyText(document, copy)}`)
