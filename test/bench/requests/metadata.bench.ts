/**
 * Measures the CPU time of a Metadata response with 10,000 partitions. The target is at most 20 ms per response.
 *
 * Method: the agent's own dispatcher runs on a real log state in this process, without sockets or a database. The
 * region has six agents. `first` is the request right after a topic was created, which rebuilds the cached metadata.
 * `again` is the cost of every later request.
 */
import { Effect } from "effect"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { type RequestHandles } from "#core/server/request.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { makeKafkaDispatcher } from "#core/agent/kafka-dispatcher.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { encodeRequest } from "#core/protocol/frame.ts"
import { makeReplicasOf } from "#regions/replicas.ts"
import { leaderAmong } from "#regions/routing.ts"
import { type BenchmarkOptions, type Figures, isMet, median, printTable, rounded } from "../benchmark.ts"
import { fixedRoutes, NO_SPREADING } from "../../fakes/fixed-routes.ts"

const BAR_MS = 20
const VERSION = 12
const SHAPES = [
  { topics: 1, partitions: 10_000 },
  { topics: 1_000, partitions: 10 },
  { topics: 10_000, partitions: 1 }
]

const idOf = (n: number): string => n.toString(16).padStart(32, "0")

const makeAgent = ({ topics, partitions }: (typeof SHAPES)[number]) => {
  const state = createLogState(0)
  let created = 0
  const create = (count: number, partitionsEach: number): void => {
    const entry = encodeEntry(
      Array.from({ length: count }, () => ({
        kind: "topic-created" as const,
        topicId: idOf(++created),
        name: `events.of.service-${created}`,
        partitions: partitionsEach,
        configs: [],
        createdAtMs: 1
      }))
    )
    const row = { shard: 0, seq: state.seq + 1, epoch: 0, nonce: idOf(state.seq + 1), prevNonce: state.nonce }
    applyRow(state, { ...row, isKept: false, entry })
  }
  create(topics, partitions)
  const brokers = [1, 2, 3, 4, 5, 6].map((nodeId) => ({
    nodeId,
    agentId: nodeId,
    host: `agent-${nodeId}.example.com`,
    port: 9092,
    rack: `zone-${nodeId % 3}`
  }))
  const replicasOf = makeReplicasOf(brokers, [])
  const services = {
    log: { state, barrier: Effect.void, onApplied: () => () => {} },
    cluster: {
      leaderOf: (_listener: string, topicId: string, partition: number) => leaderAmong(brokers, topicId, partition),
      ...fixedRoutes(() => brokers, replicasOf)
    },
    metrics: { counters: {}, record: {} },
    clock: { monotonicTimeNanosUnsafe: () => 0n },
    settings: defaultSettings,
    spreading: NO_SPREADING,
    clients: { rowOf: () => undefined },
    metadataCache: new MetadataCache()
  } as unknown as AgentServices
  return { services, createOne: () => create(1, 1) }
}

export const run = async ({ quick }: Pick<BenchmarkOptions, "quick">): Promise<Figures> => {
  const rounds = quick ? 5 : 40
  const figures: Record<string, Figures> = {}
  const rows = [["topics", "partitions each", "first, ms", "again, ms", "answer, KB", `<= ${BAR_MS} ms`]]
  for (const shape of SHAPES) {
    const { services, createOne } = makeAgent(shape)
    const dispatcher = makeKafkaDispatcher(services)
    const request = { api: Metadata, version: VERSION, correlationId: 1, clientId: "bench", body: { topics: null } }
    const frame = Buffer.concat(encodeRequest(request).chunks).subarray(4)
    const ask = async (): Promise<{ readonly ms: number; readonly bytes: number }> => {
      const begun = process.cpuUsage()
      const answered = await Effect.runPromise(
        dispatcher.dispatch(frame, { peer: "here", listener: "client" }, {} as RequestHandles)
      )
      const { user, system } = process.cpuUsage(begun)
      if (!("chunks" in answered)) throw new Error(answered.hangup)
      return { ms: (user + system) / 1_000, bytes: answered.chunks.reduce((sum, { length }) => sum + length, 0) }
    }
    const first: Array<number> = []
    const again: Array<number> = []
    let bytes = 0
    for (let round = 0; round < rounds; round++) {
      createOne()
      first.push((await ask()).ms)
      for (let more = 0; more < 5; more++) {
        const answer = await ask()
        again.push(answer.ms)
        bytes = answer.bytes
      }
    }
    const [firstMs, againMs] = [rounded(median(first)), rounded(median(again))]
    figures[`${shape.topics}x${shape.partitions}`] = { firstMs, againMs, answerBytes: bytes }
    const shown = [shape.topics, shape.partitions, firstMs, againMs, Math.round(bytes / 1_000)].map(String)
    rows.push([...shown, isMet(Math.max(firstMs, againMs), BAR_MS)])
  }
  printTable(rows)
  return figures
}
