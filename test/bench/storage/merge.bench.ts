/**
 * Measures what merging costs (merge-cost.ts), and how much it speeds up reads. `--case` selects `catch-up` or one of
 * the cost cases.
 *
 * For `catch-up`, three regions each have one agent (merge-agent.ts), and each request to a bucket is delayed by 30 ms.
 * A consumer catches up in the first region before and after the merge. The other agents would have their own machines,
 * so they run at the lowest priority.
 */
import { fork } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { assert } from "#core/model/assert.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { REGIONS } from "../../integration/cluster.ts"
import { connected } from "../../integration/connected-clients.ts"
import { fetchOf } from "../../integration/region-reads.ts"
import { type BenchmarkOptions, type Figures, printTable, randomBatch, rounded } from "../benchmark.ts"
import { openFetchConnection } from "../fetch-connection.ts"
import { BRIEF, type Order, type Report, TOPIC } from "./merge-agent.ts"
import { COST_CASES, measureCosts } from "./merge-cost.ts"
import { checkProduced, produceFrame, RawConnection } from "../raw-connection.ts"

const MiB = 1024 * 1024
/** The consumer reads only this much before the merge, because reading unmerged segments is slow. */
const BEFORE_MIB = 32
const CATCH_UP = "catch-up"

/** How the records were written. Each has 1 KiB. */
interface Shape {
  readonly partitions: number
  readonly segmentRecords: number
}

const SHAPES: Readonly<Record<string, Shape>> = {
  "64 KiB": { partitions: 1, segmentRecords: 64 },
  "64 KiB, 16 partitions": { partitions: 16, segmentRecords: 64 },
  "4 MiB, 16 partitions": { partitions: 16, segmentRecords: 4_096 }
}

interface Agent {
  readonly port: number
  /** Sends an order and waits for its report. Calls must not overlap. */
  readonly tell: (order: Order) => Promise<Report>
}

const startAgent = Effect.fnUntraced(function* (dir: string, region: string) {
  const program = join(import.meta.dirname, "merge-agent.ts")
  const execArgv = ["-n", region === REGIONS[0] ? "0" : "19", process.execPath, ...NODE_FLAGS]
  const options = { execPath: "nice", execArgv, env: { ...process.env, ...ENVIRONMENT } }
  const child = fork(program, [dir, region], options)
  const closed = new Promise((resolve) => void child.once("close", resolve))
  yield* Effect.addFinalizer(() => Effect.promise(() => (child.kill("SIGKILL"), closed)))
  const report = (): Promise<Report> =>
    new Promise((resolve, reject) => {
      child.once("message", (message) => resolve(message as Report))
      void closed.then(() => reject(new Error(`the agent of ${region} has ended`)))
    })
  const { port } = yield* Effect.promise(report)
  return { port, tell: (order) => (child.send(order), report()) } satisfies Agent
})

const write = async (agent: Agent, { partitions, segmentRecords }: Shape, segments: number): Promise<number> => {
  const batch = randomBatch(segmentRecords / partitions)
  const frame = produceFrame(
    TOPIC,
    Array.from({ length: partitions }, (_, partition) => ({ partition, batch }))
  )
  const connection = await RawConnection.open(`127.0.0.1:${agent.port}`)
  for (let sent = 0; sent < segments; sent++) checkProduced(await connection.request(frame))
  connection.close()
  return segments * partitions * batch.length
}

const between = (before: Report, after: Report, figure: keyof Report): number => after[figure] - before[figure]

/**
 * Reads as Kafka's consumer does: it fetches 1 MiB per partition, and moves the partitions that returned records to the
 * end of the next request.
 */
const catchUp = Effect.fnUntraced(function* (agent: Agent, partitions: number, bytes: number) {
  const connection = yield* Effect.promise(() => openFetchConnection(agent.port))
  const before = yield* Effect.promise(() => agent.tell("report"))
  const offsets = new Map(Array.from({ length: partitions }, (_, partition) => [partition, 0]))
  let read = 0
  while (read < bytes) {
    const asked = [...offsets].map(([partition, offset]) => ({
      ...fetchOf(TOPIC, offset).topics[0]!.partitions[0]!,
      partition
    }))
    const request = { ...fetchOf(TOPIC, 0), topics: [{ topic: TOPIC, partitions: asked }] }
    const { responses } = yield* Effect.promise(() => connection.fetch(request))
    for (const { partitionIndex, errorCode, records } of responses[0]!.partitions) {
      assert(errorCode === 0, `a fetch was answered with ${errorCode}`)
      if (records === null || records.length === 0) continue
      read += records.length
      offsets.delete(partitionIndex)
      batchHeader.walkBatches(records, (at) => {
        offsets.set(partitionIndex, batchHeader.nextOffset(records, at))
      })
    }
  }
  const after = yield* Effect.promise(() => agent.tell("report"))
  connection.close()
  const perSecondOf = (figure: keyof Report) => rounded((read / MiB / between(before, after, figure)) * 1_000, 0)
  return {
    mebibytesPerSecond: perSecondOf("atMs"),
    perProcessorSecond: perSecondOf("processorMs"),
    getsPer4MiB: rounded((between(before, after, "ownGets") * 4 * MiB) / read),
    loopBusy: rounded(between(before, after, "loopBusyMs") / between(before, after, "atMs"))
  }
})

const measure = Effect.fnUntraced(function* (dir: string, shape: Shape, mebibytes: number) {
  const { partitions, segmentRecords } = shape
  const agents: ReadonlyArray<Agent> = yield* Effect.forEach(REGIONS, (region) => startAgent(dir, region))
  const first = agents[0]!
  const tellAll = (order: Order) => Promise.all(agents.map(({ tell }) => tell(order)))
  const admin = yield* connected(first.port)
  const bytes = yield* Effect.promise(async () => {
    await tellAll("be ready")
    await admin.createTopic(TOPIC, { partitions, configs: BRIEF })
    const segments = Math.ceil((mebibytes * 1_024) / segmentRecords / agents.length)
    const written = await Promise.all(agents.map((agent) => write(agent, shape, segments)))
    await first.tell("flush")
    await tellAll("slow down buckets")
    return written.reduce((sum, some) => sum + some)
  })
  const before = yield* catchUp(first, partitions, Math.min(bytes, BEFORE_MIB * MiB))
  const { from, to } = yield* Effect.promise(async () => {
    const reports = await tellAll("report")
    await first.tell("allow merging")
    await first.tell("await merging")
    return { from: reports, to: await tellAll("report") }
  })
  const after = yield* catchUp(first, partitions, bytes)
  const moved = (region: number, figure: keyof Report): number => between(from[region]!, to[region]!, figure)
  const crossing = agents.map((_, at) => moved(at, "otherGetBytes") + moved(at, "otherPutBytes"))
  return {
    "MiB/s before": before.mebibytesPerSecond,
    "MiB/s after": after.mebibytesPerSecond,
    "MiB per processor second after": after.perProcessorSecond,
    "event loop busy after": after.loopBusy,
    "GETs per 4 MiB before": before.getsPer4MiB,
    "GETs per 4 MiB after": after.getsPer4MiB,
    "merged, MiB/s": rounded(bytes / MiB / (moved(0, "atMs") / 1_000), 0),
    "written per byte": rounded(moved(1, "ownPutBytes") / bytes),
    "between regions per byte": rounded(crossing.reduce((sum, some) => sum + some) / bytes, 4)
  }
})

const measureCatchUp = async ({ dir, quick, oldMebibytes }: BenchmarkOptions): Promise<Record<string, Figures>> => {
  const mebibytes = oldMebibytes ?? (quick ? 24 : 384)
  const figures: Record<string, Figures> = {}
  for (const [name, shape] of Object.entries(SHAPES).slice(0, oldMebibytes === undefined ? undefined : 1)) {
    const own = mkdtempSync(join(dir, "buckets-"))
    figures[name] = await Effect.runPromise(Effect.scoped(measure(own, shape, mebibytes)))
    rmSync(own, { recursive: true })
  }
  return printColumns(`${mebibytes} MiB in segments of`, figures)
}

const printColumns = (title: string, figures: Record<string, Figures>): Record<string, Figures> => {
  const columns = Object.values(figures)
  if (columns.length === 0) return figures
  printTable([
    [title, ...Object.keys(figures)],
    ...Object.keys(columns[0]!).map((name) => [name, ...columns.map((column) => JSON.stringify(column[name]))])
  ])
  return figures
}

export const run = async (options: BenchmarkOptions): Promise<Figures> => {
  const { cases = options.oldMebibytes === undefined && !options.quick ? [""] : [CATCH_UP] } = options
  const isChosen = (name: string): boolean => cases.some((start) => name.startsWith(start))
  const names = [CATCH_UP, ...COST_CASES.map(({ name }) => name)]
  if (!names.some(isChosen)) console.log(`  the cases are ${names.join(", ")}`)
  const gains = isChosen(CATCH_UP) ? await measureCatchUp(options) : {}
  const costCases = COST_CASES.filter(({ name }) => isChosen(name))
  return { ...gains, ...printColumns("cost of merging", await measureCosts(options, costCases)) }
}
