/**
 * A model of the producers and of an agent's open segment.
 *
 * Each region has idempotent producers that send one batch to every partition in turn, in a random but fixed order, to
 * their leader of the partition in that region. An agent closes a segment when it is full, or at the flush interval,
 * which the product's `RunPace` may lengthen. It stays within its limits on segments and bytes in flight. Producers never give up. Batches that an agent cannot accept yet
 * wait, and are the producers' backlog.
 */
import { BASE_MIN } from "#core/log/state/producer-id-ranges.ts"
import { RunPace } from "#core/produce/flush-policy.ts"
import { assert } from "#core/model/assert.ts"
import { authoredIdOf } from "#core/segment/segment-id.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { EPOCH_MS } from "../../simulation/engine/world.ts"
import { type Agent, BUCKET_SET, type Cluster, PARTITIONS_PER_TOPIC, SEGMENT_FRAME_BYTES } from "./cluster.ts"
import { BUCKET_TIME, costOf } from "./costs.ts"
import { quorumMs, type Region, REGIONS } from "./regions.ts"
import { type SharedLog } from "./shared-log.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { type BatchSummary, type RunSummary } from "#core/segment/run-summary.ts"

const RECORD_BYTES = 1_024

/** The batches that the producers of one region send to one agent. */
interface Stream {
  readonly producerId: number
  readonly partitions: ReadonlyArray<number>
  readonly startMs: number
  readonly batchesPerMs: number
  taken: number
}

interface Batch {
  readonly partition: number
  readonly producerId: number
  readonly round: number
}

interface OpenRun extends RunSummary {
  byteLength: number
  readonly batches: Array<BatchSummary>
}

export class Producers {
  acknowledgedBytes = 0
  isRefused = false
  /** The longest time for which an agent had segments in flight and acknowledged none. The caller may reset it. */
  longestStallMs = 0
  private readonly cluster: Cluster
  private readonly log: SharedLog
  private readonly writers: ReadonlyMap<Agent, SegmentWriter>
  private readonly pace = new RunPace()
  private producerIds = BASE_MIN

  constructor(cluster: Cluster, log: SharedLog) {
    this.cluster = cluster
    this.log = log
    this.writers = new Map(cluster.agents.map((agent) => [agent, new SegmentWriter(cluster, agent, this)]))
    log.onApplied((entry) => this.pace.noteApplied(entry, cluster.world.nowMs, log.state.timeMs))
  }

  /** The time between two segments that are not full. */
  get intervalMs(): number {
    const { settings, world } = this.cluster
    return Math.max(settings.flushIntervalMs, this.pace.intervalMs(settings.flushRunsPerSecond, world.nowMs))
  }

  /** Connects the producers of a region to the agents that now serve them. */
  connect(clients: Region): void {
    const { scenario, machine, world } = this.cluster
    const batchesPerMs = scenario.bytesPerSecond / 1_000 / scenario.batchBytes / REGIONS.length / scenario.partitions
    const turns = scenario.spreadProducers === undefined ? [undefined] : [...Array(scenario.spreadProducers).keys()]
    const routes = turns.flatMap((turn) => [...this.cluster.leadersIn(this.cluster.hostOf(clients), turn).entries()])
    for (const [agent, toAgent] of Map.groupBy(routes, ([, leader]) => leader)) {
      const led = [...new Set(toAgent.map(([partition]) => partition))]
      this.writers.get(agent)!.add({
        producerId: this.producerIds++,
        partitions: machine.random.sample(led, led.length),
        startMs: world.nowMs,
        batchesPerMs: (batchesPerMs * toAgent.length) / turns.length,
        taken: 0
      })
    }
  }

  /** Returns the bytes that live agents have not acknowledged yet. Stalls that still last are recorded too. */
  backlogBytes(): number {
    const live = [...this.writers].filter(([{ thread }]) => thread.isAlive).map(([, writer]) => writer)
    for (const writer of live) writer.noteStall()
    return live.reduce((sum, writer) => sum + writer.backlogBytes(), 0)
  }

  commit(agent: Agent, segment: CommitSegment, done: () => void): void {
    this.cluster.counters.segments += 1
    this.cluster.counters.runs += segment.runs.length
    this.log.submit(agent, "producing", segment, (result) => {
      const isAccepted = result?.runs.every((batches) => batches.every((batch) => batch.result === "accepted"))
      // A refusal means that the sequencer's queue is full. The model does not resend, so the backlog shows the
      // overload.
      this.isRefused ||= result === undefined
      assert(isAccepted === true || this.isRefused, "the sequencer must accept every batch")
      if (isAccepted === true) agent.thread.send(done)
    })
  }
}

class SegmentWriter {
  private readonly cluster: Cluster
  private readonly agent: Agent
  private readonly producers: Producers
  private readonly streams: Array<Stream> = []
  private readonly inFlight = { segments: 0, bytes: 0 }
  private progressMs = 0
  private submittedMs = 0
  private isWaitingForRoom = false

  constructor(cluster: Cluster, agent: Agent, producers: Producers) {
    this.cluster = cluster
    this.agent = agent
    this.producers = producers
  }

  add(stream: Stream): void {
    const { world, machine, settings } = this.cluster
    if (this.streams.push(stream) > 1) return
    world.after(machine.random.between(0, settings.flushIntervalMs), undefined, this.flush)
  }

  backlogBytes(): number {
    return this.inFlight.bytes + this.waitingBatches() * this.cluster.scenario.batchBytes
  }

  noteStall(): void {
    const stallMs = this.inFlight.segments === 0 ? 0 : this.cluster.world.nowMs - this.progressMs
    this.producers.longestStallMs = Math.max(this.producers.longestStallMs, stallMs)
  }

  private readonly waitingIn = ({ startMs, batchesPerMs, taken }: Stream): number =>
    Math.floor((this.cluster.world.nowMs - startMs) * batchesPerMs) - taken

  private waitingBatches(): number {
    return this.streams.reduce((sum, stream) => sum + this.waitingIn(stream), 0)
  }

  /** Closes a segment if there is room for one, and schedules the next. */
  private readonly flush = (): void => {
    const { world, settings, scenario } = this.cluster
    const { segmentBytes, segmentsInFlight, requestBytesInFlight } = settings
    this.isWaitingForRoom =
      this.inFlight.segments >= segmentsInFlight || this.inFlight.bytes + segmentBytes > requestBytesInFlight
    if (this.isWaitingForRoom || !this.agent.thread.isAlive) return
    const batchesMax = Math.ceil(segmentBytes / scenario.batchBytes)
    const share = Math.min(1, batchesMax / this.waitingBatches())
    const batches = this.streams.flatMap((stream) => take(stream, Math.ceil(this.waitingIn(stream) * share)))
    if (batches.length > 0) this.write(batches)
    const batchesPerMs = this.streams.reduce((sum, stream) => sum + stream.batchesPerMs, 0)
    const untilFullMs = (batchesMax - this.waitingBatches()) / batchesPerMs
    world.after(Math.min(this.producers.intervalMs, untilFullMs), undefined, this.flush)
  }

  private write(batches: ReadonlyArray<Batch>): void {
    const { cluster, agent, inFlight } = this
    const { world } = cluster
    const segment = segmentOf(cluster, agent, batches)
    const bytes = batches.length * cluster.scenario.batchBytes
    if (inFlight.segments++ === 0) this.progressMs = world.nowMs
    inFlight.bytes += bytes
    const acknowledge = (): void => {
      this.noteStall()
      this.progressMs = world.nowMs
      inFlight.segments--
      inFlight.bytes -= bytes
      this.producers.acknowledgedBytes += bytes
      if (this.isWaitingForRoom) this.flush()
    }
    agent.thread.work("producing", costOf(cluster.costs.produce, bytes, 1, batches.length), () => {
      const putMs = costOf(BUCKET_TIME.put, bytes, 1, 0) + quorumMs(agent.region, cluster.liveRegions)
      // Segments are submitted in the order in which they were closed.
      this.submittedMs = Math.max(this.submittedMs, world.nowMs + putMs)
      world.at(this.submittedMs, undefined, () =>
        this.producers.commit(agent, segment, () => {
          cluster.objects.set(segmentKey(segment), segment.segmentBytes)
          acknowledge()
        })
      )
    })
  }
}

const take = (stream: Stream, count: number): ReadonlyArray<Batch> => {
  const { partitions, producerId } = stream
  const batches: Array<Batch> = []
  for (; batches.length < count; stream.taken++) {
    const partition = partitions[stream.taken % partitions.length]!
    batches.push({ partition, producerId, round: Math.floor(stream.taken / partitions.length) })
  }
  return batches
}

const segmentOf = (cluster: Cluster, author: Agent, batches: ReadonlyArray<Batch>): CommitSegment => {
  const { batchBytes } = cluster.scenario
  const offsetCount = Math.ceil(batchBytes / RECORD_BYTES)
  const createdAtMs = Math.floor(EPOCH_MS + cluster.world.nowMs)
  const runs: Array<OpenRun> = []
  let [byteOffset, previous] = [SEGMENT_FRAME_BYTES, -1]
  for (const { partition: index, producerId, round } of batches.toSorted((a, b) => a.partition - b.partition)) {
    if (index !== previous) {
      const topicId = cluster.topicIds[Math.floor(index / PARTITIONS_PER_TOPIC)]!
      const [partition, crc] = [index % PARTITIONS_PER_TOPIC, cluster.machine.random.uint32()]
      runs.push({ topicId, partition, byteOffset, byteLength: 0, crc, timestampType: "create", batches: [] })
    }
    const run = runs.at(-1)!
    const baseSequence = round * offsetCount
    run.batches.push({ offsetCount, maxTimestampMs: createdAtMs, producerId, producerEpoch: 0, baseSequence })
    run.byteLength += batchBytes
    byteOffset += batchBytes
    previous = index
  }
  return {
    kind: "commit-segment",
    segmentId: authoredIdOf(cluster.uuid(), author.session),
    createdAtMs,
    bucketSet: BUCKET_SET,
    ackedBuckets: cluster.liveRegions.slice(0, 2),
    segmentBytes: byteOffset + SEGMENT_FRAME_BYTES,
    blockOffsets: blockOffsetsOf(runs),
    runs
  }
}
