/**
 * Measures what the log state costs an agent:
 *
 * - The memory of an idle partition, and its size in a checkpoint.
 * - How long a checkpoint of 10,000 partitions blocks the event loop, in its capture and in its longest slice. The
 *   largest case has as many resident runs and remembered segments as the limits allow.
 * - The size of a window's index pages and segment lists, and the time to write them.
 *
 * Method: everything but the database is real. Each measurement has its own process, and memory is read after a garbage
 * collection. Run it with `node test/bench/log/fold.bench.ts [--quick]`.
 */
import { randomBytes } from "node:crypto"
import { Effect } from "effect"
import * as memoryStore from "#backends/metadata/memory.ts"
import { checkpointSlices, encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { type RunSummary } from "#core/log/format/run.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Figures, measureInProcess, median, printTable, rounded } from "../benchmark.ts"
import { usedBytes } from "../../support/collect-garbage.ts"

const partitionCount = 10_000
const startMs = 1_790_000_000_000
const topicId = "70".repeat(16)

/**
 * Applies the commands as one entry, and returns its size. The log state keeps recent entries for retried commits, up
 * to `logLimits.entriesRememberedBytes` in total.
 */
function logState(state: MutableLogState, commands: Parameters<typeof decide>[1], nowMs: number): number {
  const entry = encodeEntry(decide(state, commands, { nowMs }).effects)
  const nonce = randomBytes(16).toString("hex")
  applyRow(state, { shard: 0, seq: state.seq + 1, epoch: 0, nonce, prevNonce: state.nonce, isKept: false, entry })
  return entry.length
}

function createTopic(state: MutableLogState, id: string, name: string, partitions: number): void {
  logState(state, [{ kind: "create-topic", topicId: id, name, partitions, configs: [] }], startMs)
}

/** Measures the memory per idle partition, for one topic of 10,000 partitions and for 10,000 topics of one each. */
async function idleMemory(): Promise<Figures> {
  createTopic(createLogState(0), topicId, "warm-up", partitionCount)
  const state = createLogState(0)
  const before = await usedBytes()
  createTopic(state, topicId, "orders", partitionCount)
  const one = await usedBytes()
  const checkpoint = encodeCheckpoint(state).reduce((bytes, chunk) => bytes + chunk.length, 0)
  const many = createLogState(0)
  const beforeMany = await usedBytes()
  for (let n = 0; n < partitionCount; n += 1) createTopic(many, randomBytes(16).toString("hex"), `topic-${n}`, 1)
  const manyBytes = (await usedBytes()) - beforeMany
  if (state.topicById(topicId)!.partitions.length !== partitionCount) throw new Error("partitions are missing")
  if (many.topics().length !== partitionCount) throw new Error("topics are missing")
  return {
    idleBytesPerPartition: rounded((one - before) / partitionCount, 1),
    checkpointBytesPerIdlePartition: rounded(checkpoint / partitionCount, 2),
    bytesPerTopicOfOnePartition: rounded(manyBytes / partitionCount, 0)
  }
}

/** Measures partitions that are idle again, after they received records and their runs moved to index pages. */
async function emptiedMemory(): Promise<Figures> {
  await fillAndEmpty(createLogState(0))
  const before = await usedBytes()
  const state = createLogState(0)
  const { residentBytes, entryBytes } = await fillAndEmpty(state, before)
  const { highWatermark } = state.topicById(topicId)!.partitions[0]!
  if (state.residentRuns !== 0 || highWatermark === 0) throw new Error("runs stayed in memory, or never came")
  return {
    bytesPerPartitionWith5Runs: rounded(residentBytes / partitionCount, 0),
    emptiedBytesPerPartition: rounded(((await usedBytes()) - before - entryBytes) / partitionCount, 1)
  }
}

/** Remembered commit entries are not part of a partition's state, so their bytes are counted separately. */
async function fillAndEmpty(
  state: MutableLogState,
  before = 0
): Promise<{ readonly residentBytes: number; readonly entryBytes: number }> {
  createTopic(state, topicId, "orders", partitionCount)
  let entryBytes = 0
  for (let round = 0; round < 5; round += 1) {
    for (let at = 0; at < partitionCount; at += 1_000)
      entryBytes += logState(state, [commitOf(at, 1_000, startMs)], startMs)
  }
  const residentBytes = (await usedBytes()) - before - entryBytes
  logState(state, [{ kind: "indexed", throughSeq: state.seq }], startMs)
  return { residentBytes, entryBytes }
}

function commitOf(first: number, runs: number, nowMs: number): CommitSegment {
  return {
    kind: "commit-segment",
    segmentId: randomBytes(16).toString("hex"),
    createdAtMs: nowMs - 50,
    bucketSet: "quorum",
    ackedBuckets: ["east", "west"],
    segmentBytes: 8_388_608,
    blockOffsets: [8, 4_194_304, 8_388_608],
    runs: Array.from({ length: runs }, (_, index): RunSummary => ({
      topicId,
      partition: (first + index) % partitionCount,
      byteOffset: index * 20_000,
      byteLength: 20_000,
      crc: 0x12345678,
      timestampType: "create",
      batches: [{ offsetCount: 100, maxTimestampMs: nowMs - 60, producerId: -1, producerEpoch: -1, baseSequence: -1 }]
    }))
  }
}

/** Times a checkpoint of a state with the given numbers of resident runs and remembered segments. */
function checkpointTimes(runs: number, segments: number, rounds: number): Figures {
  const state = createLogState(0)
  createTopic(state, topicId, "orders", partitionCount)
  const perSegment = Math.max(1, Math.floor(runs / segments))
  let nowMs = startMs
  for (let n = 0; n < segments; n += 25) {
    const size = Math.min(25, segments - n)
    logState(
      state,
      Array.from({ length: size }, (_, index) => commitOf((n + index) * perSegment, perSegment, nowMs)),
      nowMs
    )
    nowMs += Math.max(1, Math.floor((limits.orphanHorizonMs * 20) / segments))
  }
  const captures: number[] = []
  const longest: number[] = []
  const totals: number[] = []
  const restores: number[] = []
  let bytes = 0
  for (let round = 0; round < rounds; round += 1) {
    const startedMs = performance.now()
    const slices = checkpointSlices(state)
    captures.push(performance.now() - startedMs)
    const sliceMs: number[] = []
    for (;;) {
      const beforeMs = performance.now()
      const slice = slices.next()
      sliceMs.push(performance.now() - beforeMs)
      if (slice.done !== true) continue
      bytes = slice.value.chunks.reduce((sum, chunk) => sum + chunk.length, 0)
      totals.push(performance.now() - startedMs)
      const restoringMs = performance.now()
      restoreLogState(createLogState(0), slice.value.chunks)
      restores.push(performance.now() - restoringMs)
      break
    }
    longest.push(Math.max(...sliceMs))
  }
  return {
    residentRuns: state.residentRuns,
    remembered: state.segments.size,
    bytes,
    captureMs: rounded(median(captures)),
    longestSliceMs: rounded(median(longest)),
    longestSliceEverMs: rounded(Math.max(...longest)),
    totalMs: rounded(median(totals), 0),
    restoreMs: rounded(median(restores), 0)
  }
}

/**
 * Flushes a 30 s window in which 36 agents each wrote 4 segments per second, with `partitions` partitions in each
 * segment. The store has no latency. `listsPauseMs` is the longest event loop pause while the lists are written.
 */
async function windowCosts(partitions: number): Promise<Figures> {
  const state = createLogState(0)
  createTopic(state, topicId, "orders", partitions)
  logState(state, [{ kind: "indexed", throughSeq: 1 }], startMs)
  const segments = 30 * 36 * 4
  for (let n = 0; n < segments; n += 36) {
    const nowMs = startMs + n * 7
    const commits = Array.from({ length: 36 }, (_, index) => commitOf(0, partitions, nowMs + index * 7))
    logState(state, commits, nowMs + 300)
  }
  logState(state, [{ kind: "indexed", throughSeq: 2 }], startMs)
  const written = { listBytes: 0, lists: 0, pageBytes: 0, pages: 0, listsEndMs: 0 }
  const memory = await Effect.runPromise(memoryStore.make)
  const store: typeof memory = {
    ...memory,
    writeSegmentLists: (lists) =>
      Effect.sync(() => {
        written.lists += lists.length
        written.listBytes += lists.reduce((sum, { list }) => sum + list.length, 0)
        written.listsEndMs = performance.now()
      }),
    writeIndexPages: (pages) =>
      Effect.sync(() => {
        written.pages += pages.length
        written.pageBytes += pages.reduce((sum, { page }) => sum + page.length, 0)
      })
  }
  let endMs = 0
  const submit = () =>
    Effect.sync(() => {
      endMs = performance.now()
      return { kind: "indexed", result: "behind" } as const
    })
  const options = { homeRegion: "east", keepEntries: 0, residentRunsMax: 1, checkpointEntries: Number.MAX_SAFE_INTEGER }
  const { runOnce } = makeIndexFlusher({ store, state: () => state, submit, shard: 0, options })
  let longestMs = 0
  let lastMs = performance.now()
  let isOver = false
  const look = (): void => {
    const nowMs = performance.now()
    if (written.listsEndMs === 0) longestMs = Math.max(longestMs, nowMs - lastMs)
    lastMs = nowMs
    if (!isOver) setImmediate(look)
  }
  setImmediate(look)
  const beginMs = performance.now()
  await Effect.runPromise(runOnce)
  isOver = true
  const { lists, listBytes, pages, pageBytes, listsEndMs } = written
  return {
    runs: state.residentRuns,
    segments,
    pages,
    pageBytes,
    pagesMs: rounded(endMs - listsEndMs, 1),
    lists,
    listBytes,
    listsMs: rounded(listsEndMs - beginMs, 1),
    listsPauseMs: rounded(longestMs, 1),
    listBytesPerPageByte: rounded(listBytes / pageBytes, 3)
  }
}

const inProcess = (...args: ReadonlyArray<string>): Promise<Figures> =>
  measureInProcess(import.meta.filename, ["--child", ...args])

export async function run(options: { readonly quick?: boolean } = {}): Promise<Figures> {
  const rounds = options.quick === true ? "3" : "15"
  const memory = { ...(await inProcess("idle")), ...(await inProcess("emptied")) }
  printTable([
    ["memory of a log state", "bytes"],
    ...Object.entries(memory).map(([name, value]) => [name, JSON.stringify(value)])
  ])
  const checkpoints = {
    idle: await inProcess("checkpoint", "10000", "100", rounds),
    busy: await inProcess("checkpoint", "200000", "10000", rounds),
    full: await inProcess("checkpoint", String(logLimits.residentRunsMax), String(logLimits.segmentsRemembered), rounds)
  }
  printTable([
    ["checkpoint of 10,000 partitions", ...Object.keys(checkpoints.idle)],
    ...Object.entries(checkpoints).map(([name, figures]) => [name, ...Object.values(figures).map(String)])
  ])
  const windows = {
    "1 partition a segment": await inProcess("window", "1"),
    "20 partitions a segment": await inProcess("window", "20")
  }
  printTable([
    ["window of 30 s, 144 segments a second", ...Object.keys(windows["1 partition a segment"])],
    ...Object.entries(windows).map(([name, figures]) => [name, ...Object.values(figures).map(String)])
  ])
  return { memory, checkpoints, windows }
}

const [mode, what, ...rest] = process.argv.slice(2)
if (mode === "--child") {
  const [runs = 0, segments = 0, rounds = 0] = rest.map(Number)
  if (what === "idle") process.send!(await idleMemory())
  else if (what === "emptied") process.send!(await emptiedMemory())
  else if (what === "window") process.send!(await windowCosts(runs))
  else process.send!(checkpointTimes(runs, segments, rounds))
  process.disconnect()
} else if (import.meta.main) {
  await run({ quick: mode === "--quick" })
}
