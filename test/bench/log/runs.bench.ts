/**
 * Measures what runs cost in the log state: CPU time on the sequencer and on a follower, memory, and the pauses of a
 * checkpoint and of an `indexed` entry.
 *
 * Three idempotent producers write to every partition in turn, as three regions would. The sequencer's path starts with
 * the bytes of a command and ends with the bytes of its result. No database and no network is involved. Each case runs
 * in a process of its own, with an agent's V8 flags. Times are CPU time of the main thread, including garbage
 * collection, so other load on the machine affects them little.
 */
import { randomBytes } from "node:crypto"
import { checkpointSlices, decodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { type Command } from "#core/log/format/command.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { applyRow, checkedEntry, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { usedBytes } from "../../support/collect-garbage.ts"
import { type Figures, measureInProcess, printTable, rounded, threadCpuMs } from "../benchmark.ts"

interface Case {
  readonly topics: number
  readonly partitions: number
  /** The number of runs in a window. Between one and two windows are in memory. */
  readonly windowRuns: number
  readonly batchesPerRun: number
  readonly producers: number
}

const NOW_MS = 1_790_000_000_000
const RUNS_PER_SEGMENT = 500
/** An entry every 65 ms holds this many segments at 90,000 runs per second. */
const SEGMENTS_PER_ENTRY = 12
const WINDOWS = 3
const RECORDS_PER_BATCH = 16

function timed<A>(work: () => A): { readonly value: A; readonly ms: number } {
  const startMs = threadCpuMs()
  const value = work()
  return { value, ms: threadCpuMs() - startMs }
}

function timeSlices<A>(start: () => Generator<void, A>): { value: A; totalMs: number; longestMs: number } {
  const { value: slices, ms } = timed(start)
  const times = { totalMs: ms, longestMs: ms }
  for (;;) {
    const slice = timed(() => slices.next())
    times.totalMs += slice.ms
    times.longestMs = Math.max(times.longestMs, slice.ms)
    if (slice.value.done === true) return { value: slice.value.value, ...times }
  }
}

/** Decides the commands and applies their entry, as the sequencer does. */
function append(state: MutableLogState, commands: ReadonlyArray<Command>) {
  const { effects, results } = decide(state, commands, { nowMs: NOW_MS })
  const entry = checkedEntry(state, effects, 0)
  const nonce = randomBytes(16).toString("hex")
  const row: LogRow = { shard: 0, seq: state.seq + 1, epoch: 0, nonce, prevNonce: state.nonce, isKept: false, entry }
  applyRow(state, row)
  return { row, results }
}

function segmentOf({ partitions, batchesPerRun, producers }: Case, topicIds: ReadonlyArray<string>, firstRun: number) {
  const runs = Array.from({ length: RUNS_PER_SEGMENT }, (_, index): RunSummary => {
    const place = (firstRun + index) % partitions
    const round = Math.floor((firstRun + index) / partitions)
    const batches = Array.from({ length: batchesPerRun }, (_, batch) => ({
      offsetCount: RECORDS_PER_BATCH,
      maxTimestampMs: NOW_MS - 60,
      producerId: producers === 0 ? -1 : round % producers,
      producerEpoch: producers === 0 ? -1 : 0,
      baseSequence: producers === 0 ? -1 : (Math.floor(round / producers) * batchesPerRun + batch) * RECORDS_PER_BATCH
    }))
    const perTopic = partitions / topicIds.length
    return {
      topicId: topicIds[Math.floor(place / perTopic)]!,
      partition: place % perTopic,
      byteOffset: index * 16_000,
      byteLength: 16_000,
      crc: Math.imul(firstRun + index, 0x9e3779b1) >>> 0,
      timestampType: "create",
      batches
    }
  })
  return encodeCommand({
    kind: "commit-segment",
    segmentId: randomBytes(16).toString("hex"),
    createdAtMs: NOW_MS - 50,
    bucketSet: "quorum",
    ackedBuckets: ["east", "west"],
    segmentBytes: 8_388_608,
    blockOffsets: [8, 4_194_304, 8_388_608],
    runs
  })
}

/** Writes the log of a case, and returns its rows and the sequencer's CPU time. */
function sequence(shape: Case) {
  const state = createLogState(0)
  const topicIds = Array.from({ length: shape.topics }, () => randomBytes(16).toString("hex"))
  const partitions = shape.partitions / shape.topics
  const creations = topicIds.map((topicId, index): Command => {
    return { kind: "create-topic", topicId, name: `topic-${index}`, partitions, configs: [] }
  })
  const rows = [append(state, [{ kind: "raise-format", level: FORMAT_LEVEL }, ...creations]).row]
  let [runs, totalMs] = [0, 0]
  for (let window = 1; window <= WINDOWS; window += 1) {
    rows.push(append(state, [{ kind: "indexed", throughSeq: Math.max(1, state.indexedAtSeq) }]).row)
    for (; runs < window * shape.windowRuns; runs += SEGMENTS_PER_ENTRY * RUNS_PER_SEGMENT) {
      const sent = Array.from({ length: SEGMENTS_PER_ENTRY }, (_, index) =>
        segmentOf(shape, topicIds, runs + index * RUNS_PER_SEGMENT)
      )
      totalMs += timed(() => {
        const commands = sent.map((bytes) => decodeCommand(bytes) as CommitSegment)
        const { row, results } = append(state, commands)
        for (const [index, command] of commands.entries()) encodeResult(command, results[index] as never)
        rows.push(row)
      }).ms
    }
  }
  return { rows, runs, totalMs }
}

async function measure(shape: Case): Promise<Figures> {
  const { rows, runs, totalMs } = sequence(shape)
  const bytesBefore = await usedBytes()
  const state = createLogState(0)
  applyRow(state, rows[0]!)
  const followed = timed(() => rows.slice(1).forEach((row) => applyRow(state, row)))
  const { residentRuns } = state
  const bytes = (await usedBytes()) - bytesBefore
  const written = timeSlices(() => checkpointSlices(state))
  const verified = timeSlices(() => decodeCheckpoint(written.value.chunks, { shard: 0 }, "discard"))
  const indexed = timed(() => append(state, [{ kind: "indexed", throughSeq: state.indexedAtSeq }]))
  return {
    sequencerUsPerRun: rounded((totalMs * 1_000) / runs),
    followerUsPerRun: rounded((followed.ms * 1_000) / runs),
    residentRuns,
    stateMiB: rounded(bytes / 2 ** 20, 1),
    checkpointMB: rounded(written.value.chunks.reduce((sum, { length }) => sum + length, 0) / 1e6, 1),
    checkpointMs: rounded(written.totalMs + verified.totalMs, 0),
    checkpointPauseMs: rounded(Math.max(written.longestMs, verified.longestMs), 0),
    indexedPauseMs: rounded(indexed.ms, 0),
    entries: rows.length
  }
}

export async function run({ quick = false }: { readonly quick?: boolean } = {}): Promise<Figures> {
  const usual: Case = { topics: 100, partitions: 10_000, windowRuns: 200_000, batchesPerRun: 1, producers: 3 }
  const large: Case = { ...usual, partitions: 100_000 }
  const cases: Record<string, Case> = quick
    ? { "10,000 partitions": { ...usual, windowRuns: 12_000 } }
    : {
        "1,000 partitions": { ...usual, partitions: 1_000 },
        "10,000 partitions": usual,
        "10,000, 5 batches per run": { ...usual, batchesPerRun: 5 },
        "100,000 partitions": large,
        "100,000, not idempotent": { ...large, producers: 0 },
        "100,000 topics": { ...large, topics: 100_000 },
        "100,000, large windows": { ...large, windowRuns: 1_500_000 }
      }
  const figures: Record<string, Figures> = {}
  for (const [name, shape] of Object.entries(cases))
    figures[name] = await measureInProcess(import.meta.filename, ["--child", JSON.stringify(shape)], NODE_FLAGS)
  printTable([
    ["log state", ...Object.keys(Object.values(figures)[0]!)],
    ...Object.entries(figures).map(([name, row]) => [name, ...Object.values(row).map(String)])
  ])
  return figures
}

if (process.argv[2] === "--child") {
  const figures = await measure(JSON.parse(process.argv[3]!) as Case)
  if (process.send === undefined) console.log(figures)
  else process.send(figures, () => process.disconnect())
}
