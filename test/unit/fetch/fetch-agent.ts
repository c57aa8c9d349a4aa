/**
 * An agent for tests and benchmarks that serves fetches from a real log state, without sockets, buckets or a database.
 * Every run of its topic is one batch of one record, whose bytes are generated when it is read.
 */
import { type Clock, Effect } from "effect"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { FetchResponseBudget } from "#core/fetch/response-budget.ts"
import { Budget } from "#core/model/budget.ts"
import { type ResponseFrame, type RequestHandles } from "#core/server/request.ts"
import { FetchSessions } from "#core/fetch/fetch-sessions.ts"
import { TopicTraffic } from "#core/agent/topic-traffic.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { makeKafkaDispatcher } from "#core/agent/kafka-dispatcher.ts"
import { PartitionWatches } from "#core/fetch/partition-watches.ts"
import { RefusalLog } from "#core/server/refusal-log.ts"
import { stampRun } from "#core/fetch/run-bytes.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { type Command } from "#core/log/format/command.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type AppliedEntry, type RunRef } from "#core/log/state/log-state.ts"
import { unavailable } from "#core/log/commit-log.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { limits } from "#core/model/limits.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { decodeResponse, encodeRequest } from "#core/protocol/frame.ts"
import { type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { crc32c } from "#core/records/crc32c.ts"

export const TOPIC_ID = "a".repeat(32)
const FETCH_VERSION = 17
const NOW_MS = 1_790_000_000_000

const batch = buildBatch({ records: [{ key: null, value: Buffer.alloc(1_024, 7) }], timestampMs: NOW_MS })
const crc = crc32c(batch)

export type FetchRequest = Partial<RequestInput<typeof Fetch>>
export type FetchAnswer = ResponseOf<typeof Fetch>

export const makeFetchAgent = (partitions: number, slots = 10) => {
  const state = createLogState(0)
  const listeners: Array<(applied: AppliedEntry) => void> = []
  let segments = 0
  let ids = 0
  const clock = { nowMs: 0 }
  const database = { isAway: false, isSilent: false }
  const routing = { isAdvertised: true, servesPinned: false }
  const lost = new Set<number>()
  const log = {
    state,
    barrier: Effect.suspend(() => {
      if (database.isSilent) return Effect.never
      return database.isAway ? Effect.fail(unavailable("definite", "away")) : Effect.void
    }),
    onApplied: (listener: (applied: AppliedEntry) => void) => listeners.push(listener)
  }
  const fetchBudget = new Budget(limits.fetchBytesInFlight)
  const watches = new PartitionWatches(log as never)
  const fetchSessions = new FetchSessions({ slots, watches, nowMs: () => clock.nowMs, randomId: () => ++ids })
  const services = {
    log,
    runs: {
      read: (run: RunRef, use: (bytes: Buffer) => unknown) => {
        const { segmentId } = run.segment
        if (lost.has(Number.parseInt(segmentId, 16))) {
          return Effect.fail(new SegmentUnreadable({ segmentId, failures: ["lost"] }))
        }
        const bytes = Buffer.from(batch)
        stampRun(bytes, run)
        return use(bytes)
      },
      noteRead: () => false,
      readAhead: () => Effect.void,
      noteServed: () => {},
      fetchSpanBytes: () => 0
    },
    cluster: {
      routesFor: () => ({ readerNear: () => undefined }),
      region: "here",
      isAdvertised: () => routing.isAdvertised,
      servesPinned: () => routing.servesPinned
    },
    refusals: new RefusalLog({ monotonicTimeNanosUnsafe: () => 0n } as Clock.Clock),
    traffic: new TopicTraffic(1, () => true),
    clients: { rowOf: () => undefined, noteOpening: () => {} },
    drill: { intercept: (_api, handle) => handle },
    metrics: { counters: {}, record: { fetchLatencyMs: () => {}, produceLatencyMs: () => {} } },
    clock: { monotonicTimeNanosUnsafe: () => 0n },
    settings: defaultSettings,
    fetchBudget,
    responseBudget: new FetchResponseBudget(limits.fetchBytesInFlight / 2),
    fetchSessions,
    metadataCache: new MetadataCache(),
    quotas: { begin: () => undefined, fetchBytesMax: () => Number.POSITIVE_INFINITY }
  } as unknown as AgentServices
  const dispatcher = makeKafkaDispatcher(services)
  const releases: Array<() => void> = []
  const handles = {
    history: {},
    hold: (release: () => void) => releases.push(release),
    onEndLongPolls: () => {}
  } as unknown as RequestHandles
  /** Applies the commands as one entry. Listeners are called by `notify`. */
  const applyCommands = (commands: ReadonlyArray<Command>): AppliedEntry => {
    const { effects } = decide(state, commands, { nowMs: NOW_MS })
    const nonce = (state.seq + 1).toString(16).padStart(32, "0")
    const row = { shard: 0, seq: state.seq + 1, epoch: 0, nonce, prevNonce: state.nonce, isKept: false }
    return applyRow(state, { ...row, entry: encodeEntry(effects) })
  }
  applyCommands([{ kind: "create-topic", topicId: TOPIC_ID, name: "t", partitions, configs: [] }])
  return {
    state,
    clock,
    database,
    /** Controls whether this agent is advertised to clients, and whether it serves pinned topics. */
    routing,
    /** The numbers of the segments that no bucket has. Each `append` creates one segment, numbered from 1. */
    lost,
    watches,
    fetchBudget,
    fetchSessions,
    /** Appends one record to the partition. */
    append: (partition: number): AppliedEntry => applyCommands([commitOf(++segments, partition)]),
    apply: applyCommands,
    notify: (applied: AppliedEntry) => listeners.forEach((listener) => listener(applied)),
    dispatcher,
    dispatch: (frame: Buffer) => dispatcher.dispatch(frame, { peer: "here", listener: "client" }, handles),
    /** Releases the memory of all responses, as if their sockets had sent them. */
    release: () => {
      for (const release of releases.splice(0)) release()
    }
  }
}

const commitOf = (segment: number, partition: number): Command => ({
  kind: "commit-segment",
  segmentId: segment.toString(16).padStart(32, "0"),
  createdAtMs: NOW_MS,
  bucketSet: "quorum",
  ackedBuckets: ["east"],
  segmentBytes: batch.length,
  blockOffsets: [0, batch.length],
  runs: [
    {
      topicId: TOPIC_ID,
      partition,
      byteOffset: 0,
      byteLength: batch.length,
      crc,
      timestampType: "create",
      batches: [{ offsetCount: 1, maxTimestampMs: NOW_MS, producerId: -1, producerEpoch: -1, baseSequence: -1 }]
    }
  ]
})

export const fetchFrame = (body: FetchRequest): Buffer => {
  const common = { maxWaitMs: 60_000, minBytes: 1, topics: [], forgottenTopicsData: [] }
  const request = {
    api: Fetch,
    version: FETCH_VERSION,
    correlationId: 1,
    clientId: "test",
    body: { ...common, ...body }
  }
  return Buffer.concat(encodeRequest(request).chunks).subarray(4)
}

export const readAnswer = (answer: ResponseFrame | { readonly hangup: string }): FetchAnswer => {
  if ("hangup" in answer) throw new Error(answer.hangup)
  return decodeResponse({ api: Fetch, version: FETCH_VERSION, frame: Buffer.concat(answer.chunks).subarray(4) }).body
}

/** Builds the `topics` field of a fetch for these partitions of the agent's topic. */
export const partitionsAt = (...offsets: ReadonlyArray<readonly [partition: number, fetchOffset: number]>) => [
  {
    topicId: TOPIC_ID,
    partitions: offsets.map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: 1_048_576 }))
  }
]
