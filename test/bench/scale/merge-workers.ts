/**
 * A model of the merge workers. It moves no bytes, but takes everything else from the real plans with the product's
 * rules: which agent works in each region, which index pages that agent reads, and which slices and GETs result.
 *
 * Like the product's worker, each agent executes one plan at a time. It reads a slice within `rewrite.bytes.per.second`
 * and its limit on concurrent GETs, and then writes the slice's outputs a few at a time.
 */
import { Array as Arr, Effect, Exit, Result } from "effect"
import {
  piecesOf,
  type PlannedOutput,
  type RewritePlan,
  type RewriteStep,
  type WrittenOutput
} from "#core/log/features/rewrites/format.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { rangesOf } from "#replication/rewrite/input-reader.ts"
import { concurrencyOf } from "#replication/rewrite/limits.ts"
import { slicesOf } from "#replication/rewrite/rewrite-worker.ts"
import { loadCheckedInputs, loadStoredRuns, type PageSource } from "#replication/rewrite/stored-runs.ts"
import { workerAmong } from "#replication/rewrite/work-division.ts"
import { sumOf } from "./backlogs.ts"
import { type Agent, type Cluster, SEGMENT_FRAME_BYTES } from "./cluster.ts"
import { BUCKET_TIME, BUILD_COST, costOf } from "./costs.ts"
import { type Size, sizeOf } from "./database.ts"
import { type SharedLog } from "./shared-log.ts"

/** What a plan requires of a worker. It is the same in every region, so it is computed once. */
interface Task {
  readonly planId: Uuid
  readonly plan: RewritePlan
  readonly pageReads: ReadonlyArray<Size>
  /** Undefined if the plan's inputs have changed, so that the worker drops the plan. */
  readonly slices: ReadonlyArray<Slice> | undefined
}

interface Slice {
  readonly gets: number
  readonly readBytes: number
  readonly runs: number
  readonly outputs: ReadonlyArray<PlannedOutput>
}

export const startMergeWorkers = (cluster: Cluster, log: SharedLog): void => {
  const queues = cluster.agents.map((): Array<Task> => [])
  const drain = Effect.fnUntraced(function* (agent: Agent, queue: Array<Task>) {
    for (; queue.length > 0; queue.shift()) yield* execute(cluster, log, agent, queue[0]!)
  })
  log.onApplied(({ effects }) => {
    for (const { step } of effects.filter((effect) => effect.kind === "rewrite-stepped")) {
      if (step.name !== "planned" || step.plan.joined !== undefined) continue
      const task = taskOf(cluster, log, step)
      for (const region of cluster.liveRegions) {
        const { nodeId } = workerAmong(cluster.agentsFor("background", region), step.planId, step.plan)
        const [agent, queue] = [cluster.agents[nodeId]!, queues[nodeId]!]
        if (queue.push(task) === 1) agent.thread.fork("merging", drain(agent, queue))
      }
    }
  })
}

const taskOf = ({ database, settings }: Cluster, log: SharedLog, { planId, plan }: Pick<Task, "planId" | "plan">) => {
  const pageReads: Array<Size> = []
  const loaded = database.direct((store) => {
    const readIndexPages: typeof store.readIndexPages = (ranges) =>
      Effect.tap(store.readIndexPages(ranges), (lists) => Effect.sync(() => pageReads.push(sizeOf(lists))))
    const source: PageSource = { store: { readIndexPages }, loadPage: () => Effect.die("an index page is missing") }
    const tools = { state: log.state, loadStoredRuns: loadStoredRuns.bind(undefined, source) }
    return Effect.result(loadCheckedInputs(tools, piecesOf(plan)))
  })
  if (Result.isFailure(loaded)) return { planId, plan, pageReads, slices: undefined } satisfies Task
  const inputs = loaded.success
  const slices = slicesOf(plan.outputs, inputs, settings.rewriteMemoryBytes).map((outputs): Slice => {
    const runs = outputs.flatMap(({ pieces }) => pieces.flatMap((piece) => inputs.get(piece)!))
    const ranges = rangesOf(runs)
    return { gets: ranges.length, readBytes: sumOf(ranges, ({ length }) => length), runs: runs.length, outputs }
  })
  return { planId, plan, pageReads, slices } satisfies Task
}

const execute = Effect.fnUntraced(function* (cluster: Cluster, log: SharedLog, agent: Agent, task: Task) {
  const { planId, plan, slices } = task
  const submit = (step: RewriteStep) =>
    Effect.callback((resume) => log.submit(agent, "merging", { kind: "rewrite", step }, () => resume(Effect.void)))
  for (const size of task.pageReads) yield* Effect.eventually(readPages(cluster, agent, size))
  if (slices === undefined) return yield* submit({ name: "dropped", planId })
  for (const slice of slices) {
    yield* readSlice(cluster, agent, slice)
    for (const outputs of Arr.chunksOf(
      slice.outputs,
      concurrencyOf(cluster.settings.rewriteMemoryBytes).putsInFlight
    )) {
      yield* writeOutputs(cluster, agent, plan, outputs)
    }
  }
  const outputs = plan.outputs.map((output) => writtenOf(plan, output))
  yield* submit({ name: "written", planId, bucket: agent.region, outputs })
})

const readPages = ({ database }: Cluster, agent: Agent, size: Size) =>
  Effect.callback<unknown, unknown>((resume) => {
    const statement = { operation: "readIndexPages", args: [], execute: () => ({ outcome: Exit.void, size }) } as const
    database.call(agent, "merging", statement, resume)
  })

/** The GETs, the rate limit and the thread's work overlap, so the slowest of the three determines the time. */
const readSlice = Effect.fnUntraced(function* (cluster: Cluster, agent: Agent, { gets, readBytes, runs }: Slice) {
  const { settings, costs, counters, liveRegions } = cluster
  const getsMs = costOf(BUCKET_TIME.get, readBytes, gets, 0) / concurrencyOf(settings.rewriteMemoryBytes).readsInFlight
  const rateMs = (1_000 * readBytes) / settings.rewriteBytesPerSecond
  const costMs = costOf({ ...costs.merge, mebibyteMs: costs.load.mebibyteMs }, readBytes, gets, runs)
  const waits = [Effect.sleep(Math.max(getsMs, rateMs)), agent.thread.spend("merging", costMs)]
  yield* Effect.all(waits, { concurrency: "unbounded" })
  counters.mergeGets += gets / liveRegions.length
  counters.mergeReadBytes += readBytes / liveRegions.length
})

/** The outputs are built first. The remaining cost of merging a byte is that of sending it, which overlaps the PUTs. */
const writeOutputs = Effect.fnUntraced(function* (
  { costs, counters, liveRegions, objects }: Cluster,
  agent: Agent,
  { createdAtMs, bucketSet }: RewritePlan,
  outputs: ReadonlyArray<PlannedOutput>
) {
  const bytes = sumOf(outputs, bytesOf)
  const remainingMs = Math.max(0, costOf(costs.merge, bytes, outputs.length, 0) - costOf(costs.load, bytes, 0, 0))
  const buildMs = Math.min(remainingMs, costOf(BUILD_COST, bytes, 0, 0))
  const sendMs = remainingMs - buildMs
  const putMs = costOf(BUCKET_TIME.put, Math.max(...outputs.map(bytesOf)), 1, 0)
  yield* agent.thread.spend("merging", buildMs)
  yield* Effect.all([Effect.sleep(putMs), agent.thread.spend("merging", sendMs)], { concurrency: "unbounded" })
  counters.mergedBytes += bytes / liveRegions.length
  for (const output of outputs) {
    objects.set(segmentKey({ segmentId: output.segmentId, createdAtMs, bucketSet }), bytesOf(output))
  }
})

const bytesOf = ({ pieces }: PlannedOutput): number => sumOf(pieces, ({ inputBytes }) => inputBytes)

/** Returns the report of an output. The time of the plan stands in for the timestamps of the records. */
const writtenOf = ({ createdAtMs }: RewritePlan, { pieces }: PlannedOutput): WrittenOutput => {
  let end = SEGMENT_FRAME_BYTES
  const places = pieces.map(({ inputBytes }) => ({
    byteOffset: (end += inputBytes) - inputBytes,
    byteLength: inputBytes
  }))
  const runs = places.map(({ byteLength }) => ({ byteLength, crc: 0xffff_ffff, maxTimestampMs: createdAtMs }))
  const segmentBytes = end + SEGMENT_FRAME_BYTES
  return { segmentBytes, appendTimeMs: createdAtMs, blockOffsets: blockOffsetsOf(places), runs }
}
