/** `meridian mirror carry-over`: appends the records that reached the source after the promotion to the promoted topics. */
import { Effect } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { type CarriedCounts, NOTHING_CARRIED, sumOfCounts } from "#replication/mirror/carry-over/carry-over.ts"
import { type LatePartitions } from "#replication/mirror/carry-over/late-ranges.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed } from "../../process/command-failed.ts"
import { dryRunNote, type Lines, linesText, listed, print, report } from "../shared/output.ts"
import { placeText } from "../shared/partitions.ts"
import { patternsOf, type Selection, type Send, type TopicFlags, withCluster } from "./mirror.ts"

type CarryOverFlags = Selection & { readonly dryRun: boolean }

type Late = LatePartitions["partitions"][number]
/** `isBlocked` means that an open transaction has blocked the partition for too long. */
type CarriedPartition = Pick<Late, "topic" | "partition"> & CarriedCounts & { readonly isBlocked: boolean }

export const carryOver = (flags: TopicFlags & CarryOverFlags) =>
  withCluster(flags, (send) => carryOverTopics(send, flags))

/** Each pass ends at the source's end offsets. The next one finds the markers of the transactions that it waited for. */
export const carryOverTopics = Effect.fnUntraced(function* (send: Send, flags: CarryOverFlags) {
  const { name, dryRun } = flags
  const findLate = send("late-partitions", { name, topics: patternsOf(flags) })
  let found = yield* findLate
  if (found.partitions.length + found.problems.length === 0)
    yield* print("the source has no late records to carry over\n")
  yield* print(linesText(listed("warnings", found.warnings)))
  const { warnings } = found
  const problems: Array<string> = []
  const carried: Array<CarriedPartition> = []
  for (let pass = 1; found.partitions.length > 0; pass++) {
    if (pass > programLimits.mirrorCarryPasses) {
      problems.push(...found.partitions.map((late) => `${placeText(late)}: ${STILL_WRITTEN}`))
      break
    }
    const carry = (late: Late) => carryPartition(send, late, flags)
    const ofPass = yield* Effect.forEach(found.partitions, carry, { concurrency: PARTITIONS_AT_ONCE })
    carried.push(...ofPass)
    problems.push(...ofPass.flatMap((each) => (each.isBlocked && !dryRun ? `${placeText(each)}: ${STILL_OPEN}` : [])))
    if (dryRun || problems.length > 0) break
    found = yield* findLate
  }
  problems.push(...found.problems)
  const problem = linesText(listed("some late records remain", problems)).trimEnd() || undefined
  return yield* report({ carried, warnings, problems, isDryRun: dryRun }, () => dryRunNote(dryRun), problem)
})

const { mirrorCarryPartitionsAtOnce: PARTITIONS_AT_ONCE } = programLimits
const STILL_WRITTEN = "the source is still being written: move its producers here, and run the command again"
const STILL_OPEN = "a transaction is open at the source: run the command again when it has ended"

const carryPartition = Effect.fnUntraced(function* (
  send: Send,
  late: Late,
  { name, dryRun: isDryRun }: CarryOverFlags
): Effect.fn.Return<CarriedPartition, CommandFailed> {
  const { topic, topicId, partition, endOffset } = late
  const show = (lines: Lines) => print(linesText(lines.map((line) => `${placeText(late)}: ${line}`)))
  let [counts, fromOffset, waitedMs] = [NOTHING_CARRIED, 0, 0]
  for (;;) {
    const carried = yield* send("carry-over", { name, topic, topicId, partition, fromOffset, endOffset, isDryRun })
    counts = sumOfCounts(counts, carried)
    fromOffset = carried.nextOffset
    const givesUp = carried.isBlocked && (isDryRun || waitedMs >= programLimits.mirrorCarryWaitMs)
    if (carried.offsetsLeft === 0 || givesUp) {
      yield* show(summaryLines(counts, { isDryRun, isFedBack: carried.isFedBack }))
      if (givesUp && isDryRun) yield* show(["the command would wait for a transaction that is open at the source"])
      return { topic, partition, ...counts, isBlocked: givesUp }
    }
    if (!carried.isBlocked) {
      yield* show([`${plural(counts.records, "record")} so far, and ${plural(carried.offsetsLeft, "offset")} to go`])
      continue
    }
    if (waitedMs === 0) yield* show(["waiting for a transaction that is open at the source"])
    yield* Effect.sleep(programLimits.mirrorCarryCheckMs)
    waitedMs += programLimits.mirrorCarryCheckMs
  }
})

const summaryLines = (
  { records, retried, unacknowledged, lost }: CarriedCounts,
  { isDryRun, isFedBack }: { readonly isDryRun: boolean; readonly isFedBack: boolean }
): Lines =>
  [
    `${plural(records, "record")} ${isDryRun ? "to carry over" : "carried over"}`,
    retried > 0 &&
      `${plural(retried, "forwarded record")} left out, because the producer has retried the write here${isFedBack ? "; the source has each of them twice" : ""}`,
    unacknowledged > 0 &&
      `${plural(unacknowledged, "forwarded record")} left out, because the producer got no acknowledgement${isFedBack ? "; if it has retried the write here, the source has each of them twice" : ""}`,
    lost > 0 && `up to ${plural(lost, "late offset")} lost, because the source has deleted the records`
  ].filter((line) => line !== false)
