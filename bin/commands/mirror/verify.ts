/** `meridian mirror verify`: compares each mirror topic with its source, and reports how much was compared. */
import { Effect, Fiber, Semaphore } from "effect"
import { bytesText, plural } from "#core/model/text/formatting.ts"
import { type CheckedPartition, checkPartition, verdictOf } from "#replication/mirror/verify/partition-check.ts"
import { type MirrorError } from "#replication/mirror/mirror-error.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { linesText, print, printable, report } from "../shared/output.ts"
import { patternsOf, type Send, type TopicFlags, withCluster } from "./mirror.ts"

/** The number of partitions that are compared concurrently. */
const CONCURRENT_PARTITIONS = 4

/**
 * The command stops after this many consecutive topics have failed. Each failure costs a timeout, and so many failures
 * mean that the source is down. A topic that is pinned to another region does not count if the source has responded.
 */
const FAILED_TOPICS_IN_A_ROW_MAX = 3

const PINNED_ADVICE = ", and verify each pinned topic through an agent in its region"

type CheckError = CommandFailed | MirrorError

export const verify = (flags: TopicFlags) =>
  withCluster(flags, (send) => verifyTopics(send, flags.name, patternsOf(flags)))

export const verifyTopics = Effect.fnUntraced(function* (send: Send, name: string, topics: ReadonlyArray<string>) {
  const chosen = yield* send("topics", { name, topics, includesFedBack: true })
  const surveyed = yield* Effect.result(send("uncopied", { name, topics }))
  const uncopied = surveyed._tag === "Success" ? surveyed.success : []
  yield* print(linesText(uncopied.map(({ topic, why }) => `${topic}: not copied (${why})`)))
  if (chosen.length === 0) return yield* failed(`mirror ${name} currently copies no topics`)
  const incomplete = new Set(uncopied.map(({ topic }) => topic))
  const compared: Array<{ topic: string; verdict: string; partitions: ReadonlyArray<CheckedPartition> }> = []
  let failedInARow = 0
  let hasPinnedFailure = false
  const permits = Semaphore.makeUnsafe(CONCURRENT_PARTITIONS)
  const check = (topic: (typeof chosen)[number]): Effect.Effect<ReadonlyArray<CheckedPartition>, CheckError> =>
    Effect.forEach(
      Array.from({ length: topic.partitions }, (_, partition) => partition),
      (partition) => permits.withPermit(checkPartition(send, name, topic, partition)),
      { concurrency: CONCURRENT_PARTITIONS }
    )
  // The next topics start early, because most topics have too few partitions to use all permits.
  const checks: Array<Fiber.Fiber<ReadonlyArray<CheckedPartition>, CheckError>> = []
  for (const [index, topic] of chosen.entries()) {
    for (const next of chosen.slice(index + checks.length, index + CONCURRENT_PARTITIONS))
      checks.push(yield* Effect.forkChild(check(next)))
    const found = yield* Effect.result(Fiber.join(checks.shift()!))
    if (found._tag === "Failure") {
      if (found.failure._tag === "CommandFailed" && found.failure.exitCode === 2) return yield* found.failure
      yield* print(`${printable(`${topic.name}: not compared (${found.failure.message})`)}\n`)
      if (topic.isPinnedElsewhere === true && surveyed._tag === "Success") hasPinnedFailure = true
      else if (++failedInARow === FAILED_TOPICS_IN_A_ROW_MAX) break
      continue
    }
    failedInARow = 0
    const verdict = verdictOf(found.success, { isIncomplete: incomplete.has(topic.name) })
    yield* print(topicText(topic.name, verdict, found.success))
    compared.push({ topic: topic.name, verdict, partitions: found.success })
  }
  const uncompared = chosen.length - compared.length
  const advice = `see \`meridian mirror status ${name}\`${hasPinnedFailure ? PINNED_ADVICE : ""}`
  const checked = compared.flatMap(({ partitions }) => partitions)
  const problems = [
    ...differenceTexts(name, checked),
    uncompared > 0 && `${plural(uncompared, "topic")} not compared: ${advice}`,
    incomplete.size > 0 && `${plural(incomplete.size, "matched topic")} not copied`,
    surveyed._tag === "Failure" && `it is unknown whether all matched topics are copied: ${surveyed.failure.message}`
  ].filter((problem) => problem !== false)
  return yield* report({ topics: compared, uncopied, problems }, () => "", printable(problems.join("; ")) || undefined)
})

const differenceTexts = (name: string, checked: ReadonlyArray<CheckedPartition>): ReadonlyArray<string> => {
  const texts = (textOf: (each: CheckedPartition) => string | false, sentence: (list: string) => string) => {
    const found = checked.map(textOf).filter((text) => text !== false)
    return found.length === 0 ? [] : [sentence(found.join(", "))]
  }
  return [
    ...texts(
      ({ label, differsAt }) => differsAt !== undefined && `${label} from offset ${differsAt} on`,
      (list) => `the mirror topic differs from its source: ${list}`
    ),
    ...texts(
      ({ label, deletedKeys: { count, firstOffset } }) =>
        count > 0 && `${count} in ${label} (the first at offset ${firstOffset})`,
      (list) =>
        `keys that were deleted at the source still exist here: ${list}: run \`meridian mirror restart ${name} --topic TOPIC\`, or delete the keys at the source again`
    ),
    ...texts(
      ({ label, staleRecords = 0 }) => staleRecords > 0 && `${plural(staleRecords, "record")} in ${label}`,
      (list) =>
        `the source has stale writes that the mirror has omitted: ${list}: see \`meridian mirror status ${name}\``
    ),
    ...texts(
      ({ label, lateOffsets = 0 }) => lateOffsets > 0 && `${plural(lateOffsets, "offset")} in ${label}`,
      (list) => `the source was written after the promotion: ${list}: run \`meridian mirror carry-over ${name}\``
    ),
    ...texts(
      ({ label, unfed = 0 }) => unfed > 0 && `${plural(unfed, "offset")} in ${label}`,
      (list) => `the reverse feed has stopped, so the source lacks ${list}: see \`meridian mirror status ${name}\``
    ),
    ...texts(
      ({ label, isUnverified }) => isUnverified && label,
      (list) => `tombstones may be missing in ${list}: verify again when the mirror has caught up`
    )
  ]
}

const topicText = (topic: string, verdict: string, found: ReadonlyArray<CheckedPartition>): string => {
  const sum = (valueOf: (each: CheckedPartition) => number): number =>
    found.reduce((total, each) => total + valueOf(each), 0)
  const [records, bytes] = [sum((each) => each.records), sum((each) => each.bytes)]
  const deleted = sum(({ deletedKeys }) => deletedKeys.count)
  const compacted = sum(({ goneAtSource }) => goneAtSource) - deleted
  const uncopied = sum((each) => each.uncopied ?? 0)
  const onlyHere = sum((each) => each.deletedAtSource ?? 0)
  const carried = sum((each) => each.carried ?? 0)
  const parts = [
    `${printable(topic)}: ${verdict} (${plural(records, "record")}, ${bytesText(bytes)})`,
    deleted > 0 && `the mirror topic has ${plural(deleted, "key")} that the source has deleted`,
    compacted > 0 && `the mirror topic also has ${plural(compacted, "record")} that the source has compacted`,
    onlyHere > 0 && `the source has deleted ${plural(onlyHere, "offset")} that this cluster still has`,
    carried > 0 && `${plural(carried, "carried-over record")} not compared`,
    uncopied > 0 && `${plural(uncopied, "newer record")} not copied yet`
  ]
  return `${parts.filter((part) => part !== false).join("; ")}\n`
}
