/**
 * Goal: a running agent serves every retained record while the database is down, and never a wrong result.
 * Method: a simulated cluster with short flush windows, so that only index pages locate the records.
 */
import { assert, it } from "@effect/vitest"
import { onTestFinished } from "vitest"
import { changeLimits } from "../../support/limits.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { EARLIEST, LATEST, OldRecords, READ_COMMITTED, timestampAt } from "./old-records.ts"
import { TOPIC } from "./scripted-cluster.ts"

it.each(["refuse", "hang"] as const)("old records are readable during an outage (%s)", (manner) => {
  // The first records end up in a base, and the others in the rows after it.
  onTestFinished(changeLimits({ baseIntervalMs: 35_000 }))
  const records = new OldRecords()
  const { script } = records
  records.write(3)
  records.write(3)
  script.faults.begin({ kind: "database-away", manner })
  script.run(15_000)
  const startedAtMs = script.world.nowMs
  assert.strictEqual(records.fetch(0).error, "NONE")
  assert.isBelow(script.world.nowMs - startedAtMs, 4_000, "the fetch does not wait for the database's timeout")
  records.checkAllReadable()
  const queries = [EARLIEST, timestampAt(2), LATEST, timestampAt(10 ** 7)]
  assert.deepEqual(
    queries.map((timestamp) => records.listOffset(timestamp)),
    [0, 2, "LEADER_NOT_AVAILABLE", "LEADER_NOT_AVAILABLE"]
  )
})

it("records that were merged after the newest base are readable during an outage", () => {
  onTestFinished(changeLimits({ mergeReadBytes: 1, mergePeriodDelays: 1 }))
  const records = new OldRecords({ mergeDelayMs: 10_000, mergeTransferPercent: 100 })
  const { script } = records
  records.write(3)
  const partition = script.cluster.agents[2]!.running!.log.state.topicByName(TOPIC)!.partitions[0]!
  script.run(300_000, () => partition.rewrittenRanges.length > 0)
  assert.isNotEmpty(partition.rewrittenRanges)
  script.run(1_000)
  script.faults.begin({ kind: "database-away", manner: "refuse" })
  script.run(15_000)
  records.checkAllReadable()
  assert.strictEqual(records.listOffset(timestampAt(2)), 2)
})

it("a later outage is served from a new base, after the first one has been deleted", () => {
  onTestFinished(changeLimits({ baseIntervalMs: 2_000, graceMs: 5_000 }))
  const records = new OldRecords()
  const { script } = records
  for (let outage = 0; outage < 2; outage++) {
    records.write(1)
    const end = script.faults.begin({ kind: "database-away", manner: "refuse" })
    script.run(15_000)
    records.checkAllReadable()
    end()
    script.run(10_000)
  }
})

/** Returns a cluster whose archive lacks the pages from the offset `lacking` on, once `cutArchive` has been called. */
const withLaggingArchive = () => {
  const records = new OldRecords()
  records.write(1)
  const [lacking, cutArchive] = [records.endOffset, records.markArchive()]
  const lackingSinceMs = EPOCH_MS + Math.ceil(records.script.world.nowMs)
  records.write(3)
  return { records, script: records.script, lacking, lackingSinceMs, cutArchive }
}

it("an archive that is behind the agent causes retriable errors, and no wrong results, until it catches up", () => {
  const { records, script, lacking, lackingSinceMs, cutArchive } = withLaggingArchive()
  const lastAborted = records.aborted.at(-1)!
  // The agent caches the last pages, but not the page with their aborted transactions.
  for (const offset of [lastAborted, lastAborted + 1, records.endOffset - 1])
    assert.strictEqual(records.fetch(offset).error, "NONE")
  script.faults.begin({ kind: "database-away", manner: "refuse" })
  script.run(15_000)
  const completeArchive = cutArchive()
  assert.strictEqual(records.fetch(0, READ_COMMITTED).error, "NONE")
  assert.strictEqual(records.fetch(lacking).error, "KAFKA_STORAGE_ERROR")
  assert.strictEqual(records.fetch(lastAborted).error, "NONE")
  assert.strictEqual(records.fetch(lastAborted, READ_COMMITTED).error, "KAFKA_STORAGE_ERROR")
  // Only transaction markers have such a late timestamp.
  assert.strictEqual(records.listOffset(lackingSinceMs), "KAFKA_STORAGE_ERROR")
  completeArchive()
  script.run(5_000)
  assert.strictEqual(records.listOffset(lackingSinceMs), records.aborted[1]! + 1)
  records.checkAllReadable()
})

it("a page that the archive lacks is read from a database that is only slow", () => {
  const { records, script, lacking, cutArchive } = withLaggingArchive()
  const refuse = (operation: string) =>
    script.faults.begin({ kind: "database-fault", fault: "refused", chance: 1, operations: [operation] })
  refuse("tail")
  const allowPages = refuse("readIndexPages")
  script.run(15_000)
  cutArchive()
  assert.strictEqual(records.fetch(0).error, "NONE")
  allowPages()
  script.run(2_000)
  assert.strictEqual(records.fetch(lacking).error, "NONE")
})
