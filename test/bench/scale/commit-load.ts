/**
 * Sends the commits of many agents to a real sequencer, over its peer port. The segments exist in no bucket, so the load
 * costs little more than encoding the commands.
 *
 * Each region has one idempotent producer, and enough writers to cover all partitions. A writer leads every nth
 * partition, so its segments have runs of most topics, as those of a real agent do.
 */
import { randomBytes } from "node:crypto"
import { Context, Effect, Layer, Semaphore } from "effect"
import * as entropy from "#backends/entropy.ts"
import * as postgres from "#backends/metadata/postgres/store.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { decodeResult, encodeCommand } from "#core/log/format/command-bytes.ts"
import { type SentCommand } from "#core/log/format/command.ts"
import { BASE_MIN } from "#core/log/state/producer-id-ranges.ts"
import * as Followed from "#core/log/tail/followed-log.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid, uuidFromRandom } from "#core/model/uuid.ts"
import { PeerSubmit } from "#core/peer/api/10001-peer-submit.ts"
import * as DatabaseSecret from "#core/peer/database-secret.ts"
import { connect } from "#core/peer/peer-connection.ts"
import { PeerSecurity } from "#core/peer/peer-security.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import { PLAYGROUND_CLUSTER } from "#regions/topology/topology.ts"
import { optionsOf, serverOf } from "../../postgres/postgres-store.ts"
import { BUCKET_SET, PARTITIONS_PER_TOPIC, SEGMENT_FRAME_BYTES } from "./cluster.ts"
import { REGIONS } from "./regions.ts"

export interface CommitShape {
  readonly partitions: number
  readonly runsPerSegment: number
  readonly batchesPerRun: number
  readonly segmentsPerSecond: number
}

const RUN_BYTES = 4_096
const RECORDS_PER_BATCH = 4
const TIMEOUT_MS = 60_000
/** The load slows down on a busy machine, instead of overloading the sequencer. */
const IN_FLIGHT_SECONDS = 0.25

const randomUuid = (): Uuid => uuidFromRandom(randomBytes(16))

/** Creates the topics, and returns a function that commits a number of segments. */
export const openCommitLoad = Effect.fnUntraced(function* (cluster: ClusterAccess, shape: CommitShape) {
  const submit = yield* connectToSequencer(cluster)
  const topicIds = Array.from({ length: shape.partitions / PARTITIONS_PER_TOPIC }, randomUuid).sort()
  const create = (topicId: Uuid) =>
    submit({ kind: "create-topic", topicId, name: topicId, partitions: PARTITIONS_PER_TOPIC, configs: [] })
  yield* Effect.forEach(topicIds, create, { concurrency: 64 })
  const inFlight = Semaphore.makeUnsafe(Math.ceil(shape.segmentsPerSecond * IN_FLIGHT_SECONDS))
  let sent = 0
  const commitNext = Effect.suspend(() => submit(segmentOf(shape, topicIds, sent++))).pipe(
    Effect.map(({ runs }) => runs.every((batches) => batches.every(({ result }) => result === "accepted"))),
    Effect.map((isAccepted) => assert(isAccepted, "the sequencer must accept every batch"))
  )
  return (segments: number) =>
    Effect.forEach(
      Array(segments).keys(),
      (index) => Effect.delay(inFlight.withPermit(commitNext), (index * 1_000) / shape.segmentsPerSecond),
      { concurrency: "unbounded", discard: true }
    )
})

const connectToSequencer = Effect.fnUntraced(function* ({ clusterId, epoch, security, sequencer }: ClusterAccess) {
  const self = { name: "load", session: randomUuid(), nodeId: 0, region: REGIONS[0], zone: REGIONS[0] }
  const address = { host: sequencer.peerHost, port: sequencer.peerPort }
  const network = yield* Layer.build(tcpConnector.layer)
  const connection = yield* Effect.provide(connect({ ...address, self, clusterId, security }), network)
  return <C extends SentCommand>(command: C) =>
    connection
      .request(PeerSubmit, { shard: 0, epoch, command: encodeCommand(command) }, { timeoutMs: TIMEOUT_MS })
      .pipe(
        Effect.map(({ errorMessage, answer }) => {
          assert(errorMessage === null, `the sequencer has not decided a command: ${errorMessage}`)
          return decodeResult(command, answer)
        })
      )
})

export type ClusterAccess = Effect.Success<ReturnType<typeof readCluster>>

/** Reads what an agent needs to reach the sequencer. */
export const readCluster = Effect.fnUntraced(function* (url: string) {
  const store = yield* postgres.make({ ...optionsOf(serverOf(url)), cluster: PLAYGROUND_CLUSTER })
  const context = yield* DatabaseSecret.layer.pipe(
    Layer.provideMerge(Followed.layer({ shard: 0 })),
    Layer.provide([Layer.succeed(MetadataStore, store), entropy.layer]),
    Layer.build
  )
  const { clusterId, epoch, holder } = Context.get(context, Followed.FollowedLog).tail.state
  const sequencer = (yield* store.agents).find(({ session }) => session === holder?.session)!
  return { clusterId: clusterId!, epoch, security: Context.get(context, PeerSecurity), sequencer }
})

const segmentOf = (shape: CommitShape, topicIds: ReadonlyArray<Uuid>, number: number): CommitSegment => {
  const { partitions, runsPerSegment, batchesPerRun } = shape
  const writers = partitions / runsPerSegment
  const writer = number % writers
  const producerId = BASE_MIN + (Math.floor(number / writers) % REGIONS.length)
  const round = Math.floor(number / writers / REGIONS.length)
  const createdAtMs = Date.now()
  const batches = Array.from({ length: batchesPerRun }, (_, index) => {
    const baseSequence = (round * batchesPerRun + index) * RECORDS_PER_BATCH
    return { offsetCount: RECORDS_PER_BATCH, maxTimestampMs: createdAtMs, producerId, producerEpoch: 0, baseSequence }
  })
  const runs = Array.from({ length: runsPerSegment }, (_, index): RunSummary => {
    const place = index * writers + writer
    return {
      topicId: topicIds[Math.floor(place / PARTITIONS_PER_TOPIC)]!,
      partition: place % PARTITIONS_PER_TOPIC,
      byteOffset: SEGMENT_FRAME_BYTES + index * RUN_BYTES,
      byteLength: RUN_BYTES,
      crc: Math.imul(number * runsPerSegment + index, 0x9e3779b1) >>> 0,
      timestampType: "create",
      batches
    }
  })
  return {
    kind: "commit-segment",
    segmentId: randomUuid(),
    createdAtMs,
    bucketSet: BUCKET_SET,
    ackedBuckets: REGIONS.slice(0, 2),
    segmentBytes: runsPerSegment * RUN_BYTES + 2 * SEGMENT_FRAME_BYTES,
    blockOffsets: blockOffsetsOf(runs),
    runs
  }
}
