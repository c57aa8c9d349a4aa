/**
 * An agent's forwarding lane behind its lane router, on the test clock. The log state and the sequencer's rules are
 * real. The test plays the source, the database's barriers, and the mirror's commands.
 */
import { Clock, Deferred, Effect } from "effect"
import { TestClock } from "effect/testing"
import { ClientError } from "#core/client/client-error.ts"
import { type Cluster, type View } from "#core/client/cluster.ts"
import { encodePromotion, promotionResourceOf, shiftOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import * as config from "#core/model/mirror-config.ts"
import { numbersText } from "#core/model/number-list.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type Lane, LaneRouter } from "#core/produce/lanes.ts"
import { type BatchOutcome, ForwardError } from "#core/produce/produced-batch.ts"
import { clientWriterOf, makeLaneChoice } from "#core/produce/write-policy.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { withForwardedBatches } from "#replication/mirror/forward/copied-sequences.ts"
import { ForwardingLane } from "#replication/mirror/forward/lane.ts"
import { Lease } from "#replication/mirror/forward/lease.ts"
import { makeSourceRoutes } from "#replication/mirror/forward/source-routes.ts"
import { commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../../log/log-builders.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { SHORT_PRODUCER_IDS } from "../../../log/features/transactions/transaction-driver.ts"

export const PRODUCER = 7
export const NO_PRODUCER = { producerId: -1, producerEpoch: -1 }
const BROKER = { host: "source", port: 9092 }

/** A Produce request that has reached the source. */
export interface Request {
  readonly batches: ReadonlyArray<Buffer>
  readonly sequences: ReadonlyArray<number>
  /** Responds with the same result for all partitions. */
  readonly respond: (result: { baseOffset?: number; errorCode?: number }) => void
  readonly disconnect: () => void
}

const disconnected = () =>
  new ClientError({
    reason: "Closed",
    outcome: "indefinite",
    peer: "source:9092",
    operation: "Produce",
    cause: "reset"
  })

class FakeSource {
  readonly requests: Array<Request> = []
  isDown = false
  leaders = [1, 1]
  #view: View | undefined

  readonly cluster = {
    view: () => this.#view,
    follow: () => {},
    viewAfter: (number: number) =>
      Effect.sync(() => {
        const topics = new Map([["orders", { errorCode: 0, topicId: UUID_ZERO, leaders: this.leaders }]])
        return (this.#view = { number: number + 1, brokers: new Map([[1, BROKER]]), topics } as unknown as View)
      }),
    request: (_broker, { api, body }) =>
      Effect.suspend(() => (this.isDown ? disconnected() : api === Produce ? this.#receive(body(9)) : Effect.void))
  } as Cluster

  #receive({ topicData }) {
    const partitions = topicData.flatMap(({ partitionData }) => partitionData)
    if (partitions.length === 0) return Effect.succeed({ responses: [] })
    const response = Deferred.makeUnsafe<unknown, ClientError>()
    const batches = partitions.map(({ records }) => records)
    this.requests.push({
      batches,
      sequences: batches.map((batch) => batchHeader.baseSequence(batch, 0)),
      respond: ({ baseOffset = -1, errorCode = 0 }) => {
        const result = { baseOffset, errorCode, errorMessage: null, logAppendTimeMs: -1 }
        const partitionResponses = partitions.map(({ index }) => ({ index, ...result }))
        Deferred.doneUnsafe(response, Effect.succeed({ responses: [{ name: "orders", partitionResponses }] }))
      },
      disconnect: () => Deferred.doneUnsafe(response, Effect.fail(disconnected()))
    })
    return Deferred.await(response)
  }
}

/** The mirror's side of the log. */
class MirrorLog {
  readonly state = stateWithTopic()
  readonly partition = this.state.topicById(TOPIC)!.partitions[0]!

  constructor() {
    settle(this.state, [SHORT_PRODUCER_IDS])
    this.change({ [config.MIRROR_CONFIG]: "old" })
  }

  get scope() {
    return { clusterId: this.state.clusterId!, term: termOf(this.partition.topic) }
  }

  /** Copies a batch that the source has received. */
  copy(request: Request): void {
    const [batch, expectedOffset] = [Buffer.from(request.batches[0]!), this.partition.highWatermark]
    batchHeader.writeInt64(batch, expectedOffset, batchHeader.AT_BASE_OFFSET)
    const copy = withForwardedBatches(
      buildCopy({ topicId: TOPIC, partition: 0, expectedOffset }, batch),
      this.state,
      this.scope.term
    )
    settle(this.state, [commitOf(this.state.seq, [runOf([copy.batch.summary], { copied: copy.batch.copied })])])
  }

  hold(): void {
    this.change({ [config.MIRROR_HOLD_CONFIG]: "0 hold" })
  }

  lift(): void {
    this.change({ [config.MIRROR_HOLD_CONFIG]: undefined })
  }

  promote(): void {
    const { highWatermark: offset } = this.partition
    const names = { topicId: TOPIC, mirror: "old", topic: "orders", sourceTopic: "orders", sourceTopicId: undefined }
    const offsets = { offsets: [offset, 0], sourceOffsets: [offset - shiftOf(this.partition), 0], aborted: [0, 0] }
    const record = encodePromotion({ ...names, ...offsets, term: this.scope.term, isFedBack: true })
    this.change(Object.fromEntries(record), promotionResourceOf(TOPIC))
    this.change({ [config.MIRROR_CONFIG]: undefined, [config.MIRROR_HOLD_CONFIG]: undefined })
  }

  rollBack(shift: number): void {
    this.change({
      [config.MIRROR_CONFIG]: "old",
      [config.MIRROR_HOLD_CONFIG]: undefined,
      [config.MIRROR_TERM_CONFIG]: "1",
      [config.MIRROR_SHIFT_CONFIG]: numbersText([shift, 0]),
      [config.MIRROR_RESUMED_CONFIG]: numbersText([this.partition.highWatermark, 0])
    })
  }

  change(changes: Record<string, string | undefined>, resource: ConfigResource = { type: "topic", name: TOPIC }): void {
    const sorted = (configs: object) =>
      Object.entries(configs)
        .filter(([, value]) => value !== undefined)
        .toSorted(([left], [right]) => (left < right ? -1 : 1))
    const before = Object.fromEntries(this.state.configsOf(resource))
    settle(this.state, [
      { kind: "configure", resource, before: sorted(before), after: sorted({ ...before, ...changes }) }
    ])
  }
}

interface ProduceOptions {
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly partition?: number
  readonly andPartition?: number
}

const textOf = (outcome: BatchOutcome): string =>
  outcome instanceof ForwardError ? errorName(outcome.errorCode) : `${outcome.result} ${outcome.baseOffset}`

export const makeForwardWorld = Effect.fnUntraced(function* ({ bytesMax = 1_000_000 } = {}) {
  const clock = yield* Clock.Clock
  const nowMs = () => monotonicMsOf(clock)
  const [source, mirror] = [new FakeSource(), new MirrorLog()]
  const { state } = mirror
  const database = { isDown: false }
  /** A test sets `offsetMs` to move the wall clock without the monotonic clock. */
  const wallClock = { offsetMs: 0 }
  const lease = new Lease({
    monotonicTimeNanosUnsafe: () => clock.monotonicTimeNanosUnsafe(),
    currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe() + wallClock.offsetMs
  } as Clock.Clock)
  const routes = yield* makeSourceRoutes({ mirror: "old", source: source.cluster, onChange: () => lane.wake() })
  const isForwarded = (topic) => topic.configs.has(config.MIRROR_CONFIG)
  const routeOf = (partition, connection) => routes.routeOf(partition, connection)
  const lane = new ForwardingLane({ state, nowMs, lease, isForwarded, routeOf, bytesMax, onOutcome: () => {} })
  const ownBarrier = Effect.suspend(() => (database.isDown ? Effect.fail("down" as never) : Effect.void))
  yield* Effect.forkScoped(lease.run({ ownBarrier }, lane.wake))
  yield* Effect.forkScoped(lane.run)

  /** The commits of this cluster's own lane, which the sequencer decides when time passes. */
  const commits: Array<() => void> = []
  const local: Lane = {
    append: (batches) =>
      void commits.push(() => {
        const runs = batches.map(({ batch: { summary, partition } }) => runOf([summary], { partition }))
        const results = settle(state, [commitOf(state.seq, runs)])[0].runs.flat()
        batches.forEach((pending, index) => pending.resolve(results[index]))
      })
  }
  const lanes = { writerOf: clientWriterOf, isForwarded, forwarding: lane, segmentsOf: () => local }
  const laneOf = makeLaneChoice(state, { ...lanes, inlineFor: () => undefined })
  const router = new LaneRouter({ state, nowMs, laneOf, gate: (batches, route) => route(batches) })

  /** The outcomes, in the order of the `produce` calls. */
  const outcomes: Array<string> = []
  const messages: Array<string> = []
  /** Sends one request. With `andPartition`, it has a second batch, whose outcome is not recorded. */
  const produce = (baseSequence: number, options: ProduceOptions = {}): void => {
    const { producerId = PRODUCER, producerEpoch = 0, partition = 0, andPartition } = options
    const batches = [partition, andPartition ?? []].flat().map((index): SegmentBatch => {
      const summary = idempotent(producerId, producerEpoch, baseSequence)
      const bytes = buildBatch({ ...summary, timestampMs: NOW_MS, records: [{ key: null, value: null }] })
      const batch = bufferPool.allocate(bytes.length)
      bytes.copy(batch)
      return { topicId: TOPIC, partition: index, timestampType: "create", batch, summary }
    })
    const at = outcomes.push("waiting") - 1
    router.append(batches, ([outcome]) => {
      outcomes[at] = textOf(outcome!)
      if (outcome instanceof ForwardError) messages.push(outcome.message)
    })
    for (const { batch } of batches) bufferPool.release(batch)
  }
  /** Runs all fibers that are ready, without advancing the clock. */
  const runReady = Effect.gen(function* () {
    for (let turn = 0; turn < 20; turn++) {
      yield* Effect.yieldNow
      for (const commit of commits.splice(0)) commit()
    }
  })
  const pass = (ms = 0) => Effect.all([runReady, TestClock.adjust(ms), runReady])
  const sent = () => source.requests.flatMap(({ sequences }) => sequences)
  return {
    source,
    requests: source.requests,
    sent,
    mirror,
    database,
    wallClock,
    lane,
    produce,
    outcomes,
    messages,
    pass
  }
})
