/**
 * Goal: the source gets every record of a promoted topic once and in order, and the feed stops with the exact reason
 * when it cannot do that.
 * Method: scripts on simulated agents and a simulated source. Each record's value is its number.
 */
import { assert, describe, it, vi } from "vitest"
import { feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { problemsOf } from "#replication/mirror/status/problems.ts"
import { feedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { submitFeedUpdates } from "#replication/mirror/reverse/stored-progress.ts"
import { type SourceLog } from "../outside/source/source-log.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { verify } from "./two-way-mirror.ts"

const COPIED = 3
const PRODUCES = { caller: "meridian-mirror-old-feed", chance: 1 }

/** The topic "orders", promoted at offset 3. */
class FedTopic {
  readonly m = new ScriptedMirror()
  readonly source: SourceLog = this.m.topic("orders")[0]!
  written = 0

  constructor(fields: object = {}) {
    const { m } = this
    m.write(this.source, COPIED)
    m.apply({ reverse: true, ...fields })
    m.untilCopied()
    assert.lengthOf(m.ask("promote").promoted, 1)
  }

  get progress() {
    return feedProgressOf(this.m.state, this.m.state.topicByName("orders")!.partitions[0]!)!
  }

  get feeder() {
    const { agents } = this.m.cluster
    const find = () => agents.find(({ running }) => running?.mirrors.reports()[0]?.feed?.partitions.length === 1)
    this.m.until("an agent feeds the partition", () => find() !== undefined)
    return find()!
  }

  write(batches: number, { records = 1, bytes = 8 } = {}): void {
    const next = () => ({ key: Buffer.from("k"), value: Buffer.from(String(this.written++).padStart(bytes)) })
    for (let batch = 0; batch < batches; batch++) {
      assert.equal(this.m.produce("orders", { records: Array.from({ length: records }, next) }).error, "NONE")
    }
  }

  /** Calls `intercept` before the source checks a batch. It can return an error code for the batch. */
  onBatch(intercept: (batch: Buffer) => number | void): () => void {
    const { producers } = this.source
    const check = producers.check.bind(producers)
    const spy = vi.spyOn(producers, "check").mockImplementation((batch) => {
      const errorCode = intercept(batch)
      return typeof errorCode === "number" ? { kind: "rejected", errorCode } : check(batch)
    })
    return () => spy.mockRestore()
  }

  /** Waits until the log says that everything is fed, and checks the feed's records at the source. */
  untilFed(): void {
    this.m.until("everything is fed", () => this.progress.offset === this.m.endOf("orders") && !this.progress.stop)
    this.m.pass(3_000)
    const values = this.source.batches.flatMap(({ bytes, clientId }) => {
      const [cursor, found] = [new RecordCursor(), new Array<number>()]
      for (cursor.open(bytes); clientId !== undefined && cursor.next();) found.push(Number(String(cursor.value())))
      return found
    })
    assert.deepEqual(values, [...Array(this.written).keys()])
    assert.equal(this.progress.sourceOffset, this.source.nextOffset)
  }

  untilStopped(kind: string, problem: RegExp): void {
    this.m.until(`the feed stops as ${kind}`, () => this.progress.stop?.kind === kind)
    assert.match(problemsOf(this.m.ask("status")).join("\n"), problem)
  }

  /** Resumes the feed as the command that carries late records over does. */
  resume(): void {
    const { topicId } = this.m.state.topicByName("orders")!
    const progress = { ...this.progress, revision: this.progress.revision + 1, stop: undefined, foreign: [] }
    const updates = [{ topicId, partition: 0, progress, jumps: [], bytes: 0 }]
    assert.deepEqual(this.m.run(submitFeedUpdates(this.m.agent.log, updates)), [true])
  }
}

describe("the reverse feed", () => {
  it("keeps offsets identical, adds partitions, and does not count its own records as late", () => {
    const fed = new FedTopic()
    const { m } = fed
    fed.write(5, { records: 2 })
    const { topicId } = m.state.topicByName("orders")!
    m.run(m.agent.log.submit({ kind: "create-partitions", topicId, partitions: 3, mayBeDone: false }))
    fed.untilFed()
    assert.deepEqual([fed.source.nextOffset, m.source.logs.length], [COPIED + 10, 3])
    assert.match(m.statusText(), /fed back.*\norders +3 +0 +0 s +-\n +orders\/0 .*at offset 13, 13 at the source/)
    assert.isEmpty(problemsOf(m.ask("status")))
  })

  it.for(["refused", "failed-after", "response-lost", "late", "leader-moves"] as const)(
    "feeds each record once when requests meet the fault %s",
    (kind) => {
      const fed = new FedTopic()
      const heal = fed.m.source.faults.add({ ...PRODUCES, kind, chance: 0.4 })
      fed.write(30)
      heal()
      fed.untilFed()
      assert.isAbove(fed.m.source.counters[`source: fault ${kind}`] ?? 0, 0)
    }
  )

  it("continues after a crash from what the source has, although the source has forgotten the producer", () => {
    const fed = new FedTopic()
    const { m, feeder } = fed
    m.whilePaused(() => fed.write(3, { records: 2 }))
    m.until("the source has the records", () => fed.source.highWatermark === COPIED + 6)
    const restart = feeder.kill("reset")
    assert.equal(fed.progress.offset, COPIED)
    fed.source.producers.expire(Infinity)
    m.pass(20_000)
    restart()
    m.pass(5_000)
    fed.write(1)
    fed.untilFed()
  })

  it("does not let a second batch overtake a first one that a source without producer state has refused", () => {
    const fed = new FedTopic()
    let batches = 0
    fed.onBatch(() => (batches++ === 0 ? errorCodes.NOT_ENOUGH_REPLICAS : undefined))
    fed.m.whilePaused(() => fed.write(3))
    fed.untilFed()
  })

  it("finds a late record between two of its batches, and continues after it when it is resumed", () => {
    const fed = new FedTopic()
    const { m, source } = fed
    fed.onBatch((batch) => {
      if (batchHeader.baseSequence(batch, 0) === 2) m.write(source, 2, { producerId: 77 })
    })
    m.whilePaused(() => fed.write(4))
    fed.untilStopped("foreign", /orders\/0: .* by producer id 77, at offsets 5 to 6: .*carry-over old --topic orders/)
    fed.write(2)
    m.write(source, 1, { producerId: 78 })
    m.until("the second late record is found", () => fed.progress.foreign.length === 2)
    assert.deepEqual(fed.progress.foreign, [
      { offset: 5, sourceOffset: 5, count: 2 },
      { offset: 7, sourceOffset: 9, count: 1 }
    ])
    m.whilePaused(() => {})
    m.pass(5_000)
    assert.equal(source.nextOffset, 10)
    m.untilStatus(/retention and compaction wait for the feed/)
    fed.resume()
    fed.untilFed()
  })

  it("splits batches for a lower size limit, and stops at a record that is too large until the limit is raised", () => {
    const fed = new FedTopic()
    const raise = fed.onBatch((batch) => (batch.length > 1_000 ? errorCodes.MESSAGE_TOO_LARGE : undefined))
    fed.write(2, { records: 20, bytes: 200 })
    fed.untilFed()
    fed.write(1, { bytes: 2_000 })
    fed.untilStopped("refused", /MESSAGE_TOO_LARGE for orders: increase max\.message\.bytes/)
    assert.match(
      verify(fed.m).output,
      /orders: incomplete [^]*feed has stopped, so the source lacks 1 offset in orders/
    )
    raise()
    fed.untilFed()
    assert.strictEqual(verify(fed.m).exitCode, 0)
  })

  it("stops permanently if the source truncates the partition", () => {
    const fed = new FedTopic()
    fed.write(3)
    fed.untilFed()
    fed.source.truncate(COPIED + 1)
    fed.untilStopped("diverged", /truncated the partition from offset 6 to 4: .*end-feed old --topic orders/)
    fed.m.write(fed.source, 2)
    fed.write(1)
    fed.m.pass(10_000)
    assert.deepEqual([fed.progress.stop?.kind, fed.source.nextOffset], ["diverged", 6])
  })

  it.for([
    [0, 0],
    [2, 0],
    [2, 1]
  ])("stops at a lost promotion's feed, with %i records to feed and %i late records", ([count, late]) => {
    const fed = new FedTopic()
    const { m } = fed
    const producerId = feedIdOf({ clusterId: m.state.clusterId!, term: 0 }, COPIED)
    const records = [{ key: null, value: Buffer.from("lost") }]
    m.whilePaused(() => {
      m.pass(3_000)
      fed.write(count!)
      m.write(fed.source, late!)
      fed.source.append({ timestampMs: 1, records, producerId, producerEpoch: 0, baseSequence: 0 })
    })
    fed.untilStopped("diverged", /the feed of an earlier promotion/)
    assert.equal(fed.progress.offset, COPIED)
  })

  it("writes nothing to a topic that the source has deleted and recreated with the same end offset", () => {
    const fed = new FedTopic()
    const { m } = fed
    m.source.topics.delete("orders")
    fed.untilStopped("refused", /UNKNOWN_TOPIC_OR_PARTITION for orders/)
    const [recreated] = m.topic("orders")
    m.write(recreated!, COPIED)
    fed.write(1)
    fed.untilStopped("diverged", /has recreated the topic orders/)
    assert.equal(recreated!.nextOffset, COPIED)
  })

  it("starts again for a topic that was deleted here after a rehearsal, and mirrored and promoted again", () => {
    const fed = new FedTopic()
    const { m } = fed
    fed.write(2)
    fed.untilFed()
    m.ask("delete")
    m.request(DeleteTopics, 5, { topicNames: ["orders"], timeoutMs: 30_000 })
    m.apply({ reverse: true })
    m.untilCopied()
    m.ask("promote")
    fed.write(2)
    fed.untilFed()
  })

  it("keeps to the mirror's rate limit", () => {
    const fed = new FedTopic({ limits: { bytesPerSecond: 100_000 } })
    fed.m.whilePaused(() => fed.write(40, { bytes: 20_000 }))
    const tookMs = fed.m.until("the source has the records", () => fed.source.nextOffset === COPIED + 40)
    assert.closeTo(tookMs, 7_500, 1_000)
  })

  it("protects unfed records from clients and from a changed document, until it is ended", () => {
    const fed = new FedTopic()
    const { m } = fed
    const deleteRecords = (): string => {
      const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, offset: -1 }] }]
      return errorName(m.request(DeleteRecords, 1, { topics, timeoutMs: 30_000 }).topics[0]!.partitions[0]!.errorCode)
    }
    const deleteTopic = () => m.request(DeleteTopics, 5, { topicNames: ["orders"], timeoutMs: 30_000 }).responses[0]!
    fed.write(1)
    assert.equal(deleteRecords(), "NONE")
    m.whilePaused(() => {
      fed.write(2)
      assert.equal(deleteRecords(), "POLICY_VIOLATION")
    })
    assert.include(deleteTopic().errorMessage, "meridian mirror end-feed old --topic orders")
    assert.match(m.apply().preview.problems[0]!.message, /must stay true while topics are fed back \(orders\)/)
    fed.write(1)
    m.until("the source has the records", () => fed.source.highWatermark === COPIED + 4)
    assert.deepEqual(m.ask("end-feed", { topics: ["orders"] }).topics, ["orders"])
    m.pass(5_000)
    fed.write(1)
    m.pass(5_000)
    assert.deepEqual([fed.source.nextOffset, problemsOf(m.ask("status"))], [COPIED + 4, []])
    m.write(fed.source, 1)
    m.untilStatus(/orders\/0: 1 record written to the source after the promotion/)
    assert.match(m.apply({ reverse: true }).preview.warnings!.join(), /only to later promotions.*: orders/)
    assert.equal(deleteTopic().errorCode, errorCodes.NONE)
  })
})
