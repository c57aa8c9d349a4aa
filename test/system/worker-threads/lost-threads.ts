/**
 * Worker threads crash and hang under load, and clients notice nothing but delays and closed connections.
 *
 * Every kind of work gets every kind of fault, at a moment when a thread has that work. The load continues until the
 * last fault has occurred, so the result does not depend on the machine's speed.
 */
import { strict as assert } from "node:assert"
import { MiB } from "#core/model/byte-units.ts"
import { type ProductionAgent } from "./production-agent.ts"
import { type LoadTarget, runLoad } from "../../peers/load/load.ts"
import { until } from "../../support/until.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { type LoadedCluster, readMetrics, startLoadedCluster, startVerifiedLoad } from "./loaded-cluster.ts"
import { ALL_FAULTS, ALL_WORK, type ThreadFaults, type Work } from "./thread-faults.ts"

const SETTINGS = ["worker.threads=2", "merge.delay.ms=500", `cache.bytes=${8 * MiB}`]
const LIMITS = {
  // An agent gives up on a silent thread within a second.
  checkMs: 200,
  hungChecks: { foreground: 4, background: 4 },
  // Even this moderate load runs on threads.
  offloadedBatchWorkMin: 1,
  offloadedRequestWorkMin: 1,
  threadBytesMin: 1
}
const PRODUCERS = (["zstd", "lz4"] as const).map((codec) => ({ codec, rate: 3_000, linger: "100ms" as const }))

export const lostThreads: SystemTest = {
  name: "worker threads: crashes and hangs under load lose no record and no buffer",
  needs: ["franz-go", "meridian"],
  deadlineMs: 300_000,
  run: async (context) => {
    const cluster = await startLoadedCluster(context.dir, { agents: 2, settings: SETTINGS, limits: LIMITS })
    context.onEnd(async () => await cluster[Symbol.asyncDispose]())
    const { agents, faults, target } = cluster
    await runLoad("create", { ...target, partitions: 4 })
    const visits = { ...target, topic: "visits" }
    await runLoad("create", { ...visits, partitions: 1 })
    const load = await startVerifiedLoad(context.dir, target, PRODUCERS)
    const injected = Promise.all(ALL_WORK.map((work) => injectAll(faults, work)))
    const lost = await withNewClients(visits, Promise.race([load.failure, injected]))
    const records = await load.finish()

    await until("a merge has completed", async () => (await sumOf(agents, "meridian_rewrites_total", "swapped")) > 0)
    await runLoad("consume", { ...target, records })
    await checkLosses(context, cluster, new Set(lost.flat()).size)
    for (const agent of agents) await checkBuffers(faults, agent)
    context.say(`${records} records were verified twice`)
  }
}

/** Injects every fault into this work, checks that each lost thread is replaced, and returns the lost threads. */
async function injectAll(faults: ThreadFaults, work: Work): Promise<string[]> {
  const lost: string[] = []
  for (const fault of ALL_FAULTS) lost.push(await faults.inject(work, fault))
  const successor = await faults.inject(work, { kind: "none", moment: "after" })
  assert.equal(new Set([...lost, successor]).size, lost.length + 1, "a lost thread must not get more work")
  return lost
}

/**
 * Runs one short-lived producer after another until `done` settles. A client that reconnects while no thread is available
 * stays on the main thread, so the other clients alone may leave the new threads without connections.
 */
async function withNewClients<A>(target: LoadTarget, done: Promise<A>): Promise<A> {
  const ended = new AbortController()
  const produce = async (): Promise<void> => {
    while (!ended.signal.aborted) await runLoad("produce", { ...target, rate: 100, duration: "3s" })
  }
  const [result] = await Promise.all([done.finally(() => ended.abort()), produce()])
  return result
}

async function checkLosses({ say }: Context, { agents }: LoadedCluster, injected: number): Promise<void> {
  // A busy machine can make further threads look hung.
  const lost = await sumOf(agents, "meridian_worker_threads_lost_total")
  assert(lost >= injected, `${injected} threads were lost, but the agents report ${lost}`)
  say(`${injected} threads got a fault during their work, and the agents replaced ${lost}`)
  assert.equal(await sumOf(agents, "meridian_corrupt_reads_total"), 0, "no cached run may be corrupt")
  assert.equal(await sumOf(agents, "meridian_bucket_reads_total", '"corrupt"'), 0, "no bucket read may be corrupt")
}

async function checkBuffers(faults: ThreadFaults, agent: ProductionAgent): Promise<void> {
  let [pooled, cached] = [0, 0]
  await until(
    () => `only the cache of ${agent.name} holds buffers (${pooled} bytes are pooled, and ${cached} are cached)`,
    60_000,
    async () => {
      const { sum } = await readMetrics(agent)
      pooled = sum("meridian_buffer_pool_bytes", '"leased"')
      cached = sum("meridian_cache_bytes")
      return pooled <= cached
    }
  )
  await faults.collectGarbage(agent.pid())
  assert.equal(await sumOf([agent], "meridian_buffer_pool_leaks_total"), 0, `${agent.name} has leaked buffers`)
}

async function sumOf(agents: readonly ProductionAgent[], name: string, label?: string): Promise<number> {
  const all = await Promise.all(agents.map(readMetrics))
  return all.reduce((total, { sum }) => total + sum(name, label), 0)
}
