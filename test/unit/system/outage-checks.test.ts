/** Goal: the checks of the outage test can fail. Method: each case puts one defect into a correct history. */
import { assert, describe, it } from "vitest"
import { checkReads, checkTopic, type Ledger, type NumberRecord, PARTITIONS } from "../../system/outages/ledger.ts"
import { gapsWithin, longestMs, outagesWithin } from "../../system/outages/pauses.ts"
import { formatTable, judge, type Measurement, type Pause } from "../../system/outages/report.ts"

/** Partition 0 has the numbers of `first`, and all other partitions have those of `others`. */
const topic = (first: number[], others = first): NumberRecord[] =>
  PARTITIONS.flatMap((partition) =>
    (partition === 0 ? first : others).map((number, offset) => ({ partition, offset, number }))
  )

describe("the ledger", () => {
  const ledger: Ledger = {
    guarantee: "transactional",
    outcomes: ["acknowledged", "aborted", "acknowledged", "unknown"],
    hasOffset: new Map()
  }

  it("accepts both results of a commit with an unknown outcome", () => {
    assert.isEmpty(checkTopic(ledger, topic([0, 2])))
    assert.isEmpty(checkTopic(ledger, topic([0, 2, 3])))
  })

  it.each([
    ["2 was acknowledged, but is in 11 of 12 partitions", [0]],
    ["1 was aborted, but is in 1 of 12 partitions", [0, 1, 2]],
    ["3 is torn: it is in 1 of 12 partitions", [0, 2, 3]],
    ["0 is duplicated in partition 0", [0, 2, 0]],
    ["0 is out of order in partition 0", [2, 0]],
    ["4 was never written", [0, 2, 4]]
  ])("reports that %s", (problem, numbers) => {
    assert.deepEqual(checkTopic(ledger, topic(numbers, [0, 2])), [problem])
  })

  it("reports offsets that disagree with the records of their transaction", () => {
    const hasOffset = new Map([false, true, true, false].entries())
    assert.deepEqual(checkTopic({ ...ledger, hasOffset }, topic([0, 2])), [
      "0 is in 12 of 12 partitions, but its offset is missing",
      "1 is in 0 of 12 partitions, but its offset is committed"
    ])
  })

  it("allows duplicates only without idempotence, and never allows a loss", () => {
    assert.isNotEmpty(checkTopic({ ...ledger, guarantee: "idempotent" }, topic([0, 2, 0])))
    assert.isEmpty(checkTopic({ ...ledger, guarantee: "at least once" }, topic([0, 2, 0])))
    assert.isNotEmpty(checkTopic({ ...ledger, guarantee: "at least once" }, topic([0, 0])))
  })

  it("rejects a run in which nothing was acknowledged", () => {
    assert.deepEqual(checkTopic({ ...ledger, outcomes: ["unknown"] }, []), ["nothing was acknowledged"])
  })

  it("lets a group read a record again, but not skip one or read an uncommitted one", () => {
    const records = topic([0, 2])
    assert.isEmpty(checkReads(records, [...records, ...records]))
    assert.deepEqual(checkReads(records, topic([0, 1], [0, 2])), [
      "read 1 at offset 1 of partition 0, which is not committed",
      "never read 2 at offset 1 of partition 0"
    ])
  })
})

describe("a pause", () => {
  const window = { fromMs: 0, toMs: 60_000 }
  const everySecondExcept = (from: number, to: number): number[] =>
    Array.from({ length: 60 }, (_, second) => second * 1_000).filter((ms) => ms <= from * 1_000 || ms >= to * 1_000)
  const outages = outagesWithin(window, everySecondExcept(5, 30))

  it.each([
    ["excludes the database's outage", 5, 37, 7_000],
    ["counts in full while the database works", 40, 52, 12_000],
    ["counts even if it never ends", 5, Infinity, 30_000]
  ])("%s", (_, from, to, expectedMs) => {
    assert.equal(longestMs(gapsWithin(window, everySecondExcept(from, to)), outages), expectedMs)
  })
})

describe("the verdict", () => {
  const measured = (pause: Partial<Pause>, errors: string[] = []): Measurement => ({
    client: "some client",
    fault: "kill",
    databaseMs: 25_000,
    pauses: [{ activity: "group", totalMs: 35_000, beyondDatabaseMs: 10_000, isStalled: false, ...pause }],
    errors
  })

  it.each([
    ["a pause of 10 s", measured({}), [0, 0], "10.0"],
    ["a longer pause", measured({ beyondDatabaseMs: 10_100 }), [1, 0], "10.1"],
    ["a stall", measured({ isStalled: true }), [1, 1], "stalls"],
    ["an error", measured({}, ["timed out"]), [1, 0], "10.0 *"],
    ["records that a library drops", measured({}, ["send() silently dropped 6 records"]), [1, 1], "10.0 *"]
  ])("judges %s with and without time limits", (_, measurement, problems, cell) => {
    assert.deepEqual([judge(measurement, true).length, judge(measurement, false).length], problems)
    assert.equal(formatTable([measurement]).at(-1), `| some client | ${cell} |`)
  })

  it("accepts a removed coordinator only from librdkafka 2.10 and later, when an agent stops", () => {
    const error = "transactions offset: KafkaException(KafkaError{code=_DESTROY_BROKER,val=-137})"
    const known = { ...measured({}, [error]), client: "confluent-kafka 2.16.2", fault: "upgrade" as const }
    assert.isEmpty(judge(known, true))
    assert.lengthOf(judge({ ...known, fault: "kill" }, true), 1)
    assert.lengthOf(judge({ ...known, client: "confluent-kafka 2.9.0" }, true), 1)
    assert.lengthOf(judge({ ...known, errors: [error.replace("offset", "commit")] }, true), 1)
  })
})
