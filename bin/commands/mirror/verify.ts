/** `meridian mirror verify`: compares each mirror topic with its source, and reports how much was compared. */
import { Effect, Fiber, Semaphore } from "effect"
import { sumOf } from "#core/model/collections/sum-of.ts"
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
  const listOf = (textOf: (each: CheckedPartition) => string | false): string =>
    checked.flatMap((each) => textOf(each) || []).join(", ")
  const counted = (field: "staleRecords" | "lateOffsets" | "unfed", noun: string): string =>
    listOf((each) => (each[field] ?? 0) > 0 && `${plural(each[field]!, noun)} in ${each.label}`)
  const different = listOf(({ label, differsAt }) => differsAt !== undefined && `${label} from offset ${differsAt} on`)
  const deleted = listOf(
    ({ label, deletedKeys: { count, firstOffset } }) =>
      count > 0 && `${count} in ${label} (the first at offset ${firstOffset})`
  )
  const [stale, late] = [counted("staleRecords", "record"), counted("lateOffsets", "offset")]
  const unfed = counted("unfed", "offset")
  const unverified = listOf(({ label, isUnverified }) => isUnverified && label)
  return [
    different && `the mirror topic differs from its source: ${different}`,
    deleted &&
      `keys that were deleted at the source still exist here: ${deleted}: run \`meridian mirror restart ${name} --topic TOPIC\`, or delete the keys at the source again`,
    stale &&
      `the source has stale writes that the mirror has omitted: ${stale}: see \`meridian mirror status ${name}\``,
    late && `the source was written after the promotion: ${late}: run \`meridian mirror carry-over ${name}\``,
    unfed && `the reverse feed has stopped, so the source lacks ${unfed}: see \`meridian mirror status ${name}\``,
    unverified && `tombstones may be missing in ${unverified}: verify again when the mirror has caught up`
  ].filter((text) => text !== "")
}

const topicText = (topic: string, verdict: string, found: ReadonlyArray<CheckedPartition>): string => {
  const [records, bytes] = [sumOf(found, (each) => each.records), sumOf(found, (each) => each.bytes)]
  const deleted = sumOf(found, ({ deletedKeys }) => deletedKeys.count)
  const compacted = sumOf(found, ({ goneAtSource }) => goneAtSource) - deleted
  const uncopied = sumOf(found, (each) => each.uncopied ?? 0)
  const onlyHere = sumOf(found, (each) => each.deletedAtSource ?? 0)
  const carried = sumOf(found, (each) => each.carried ?? 0)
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
