/**
 * Measures a busy log in simulated time. Four producers in each region write to an inline topic at random moments. The
 * database commits in 65 to 73 ms, and the other regions are 65 and 80 ms from the sequencer. No packets are lost.
 */
import assert from "node:assert/strict"
import { Clock, Effect, Random } from "effect"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type ClusterPlan } from "../cluster/cluster.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedCluster } from "../database-outage/scripted-cluster.ts"
import { type Process } from "../engine/process.ts"
import { type SimClient } from "./client.ts"
import { createTopicsRequest } from "./topics.ts"

export interface BusyLog extends Partial<Pick<ClusterPlan, "database" | "settings">> {
  readonly agentsPerRegion: number
  /** The mean pause between two barriers of each agent, as for clients that request latest offsets. */
  readonly barrierPauseMs?: number | undefined
}

export interface RunningBusyLog {
  readonly script: ScriptedCluster
  readonly producers: ReadonlyArray<Process>
  /** The latencies of the produce requests, in the order of REGIONS. */
  readonly writesMs: ReadonlyArray<ReadonlyArray<number>>
  /** The latencies of the barriers in the home region. */
  readonly barriersMs: ReadonlyArray<number>
  /** The latencies of a membership renewal in the home region. */
  readonly renewalsMs: ReadonlyArray<number>
}

const produce = Effect.fnUntraced(function* (client: SimClient) {
  const timestampMs = yield* Clock.currentTimeMillis
  const records = buildBatch({ records: [{ key: null, value: Buffer.alloc(1_000) }], timestampMs })
  const topicData = [{ name: "busy", partitionData: [{ index: 0, records }] }]
  const { answer } = yield* client.ask(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData })
  assert.equal(answer.responses[0]!.partitionResponses[0]!.errorCode, 0)
})

/**
 * Starts the load, and returns after a warm-up. The latencies are collected while the caller runs the script. The caller
 * must have set `formatUpgradeDelayMs` to 0, so that the log starts at the newest format level.
 */
export const startBusyLog = ({ agentsPerRegion, barrierPauseMs, ...plan }: BusyLog): RunningBusyLog => {
  const script = new ScriptedCluster(1, Array<number>(REGIONS.length).fill(agentsPerRegion), {
    ...plan,
    startSpreadMs: 1_000
  })
  const { agents, database, links } = script.cluster
  links.resentChance = 0
  const admin = script.client(REGIONS[0])
  const topic = { name: "busy", partitions: 1, configs: { "meridian.inline": "true" } }
  script.complete(admin.process, admin.ask(CreateTopics, 7, createTopicsRequest([topic])))

  const [barriersMs, renewalsMs, writesMs] = [[], [], REGIONS.map(() => [])] as [number[], number[], number[][]]
  const producers: Array<Process> = []
  for (const [index, region] of REGIONS.entries()) {
    for (let count = 0; count < 4; count++) {
      const client = script.client(region)
      producers.push(client.process)
      repeat(client.process, produce(client), 30, writesMs[index]!)
    }
  }
  for (const { process, running, region } of barrierPauseMs === undefined ? [] : agents)
    repeat(process!, running!.log.barrier, barrierPauseMs!, region === REGIONS[0] ? barriersMs : [])
  const renewal = database.storeOf(admin.process).renew({ ...UNKNOWN_AGENT, session: admin.process.entropy.uuid() }, 0)
  repeat(admin.process, renewal, 500, renewalsMs)

  script.run(2_000)
  for (const latenciesMs of [barriersMs, renewalsMs, ...writesMs]) latenciesMs.length = 0
  return { script, producers, writesMs, barriersMs, renewalsMs }
}

const UNKNOWN_AGENT = {
  nodeId: 1_000_000,
  name: "probe",
  region: "",
  zone: "",
  host: "",
  port: 0,
  peerHost: "",
  peerPort: 0
}

const repeat = (
  process: Process,
  call: Effect.Effect<unknown, unknown>,
  meanPauseMs: number,
  latenciesMs: Array<number>
): void => {
  const timed = Effect.gen(function* () {
    yield* Effect.sleep(yield* Random.nextBetween(0, 2 * meanPauseMs))
    const startedAtMs = yield* monotonicMs
    yield* call
    latenciesMs.push((yield* monotonicMs) - startedAtMs)
  })
  process.fork(Effect.orDie(Effect.forever(timed)))
}
