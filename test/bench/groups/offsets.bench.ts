/**
 * Measures what committed offsets cost every agent:
 *
 * - The memory per group and per offset, both without and with the coordinator's state of the group.
 * - The CPU time of an entry with the commits of 1,000 groups, on the sequencer and on each agent that applies it.
 * - How long a checkpoint of a million offsets blocks the event loop, in its capture and in its longest slice.
 *
 * Method: everything but the database is real. Each part has its own process, and memory is read after a garbage
 * collection. Run it with `node test/bench/groups/offsets.bench.ts [--quick]`.
 */
import { randomBytes } from "node:crypto"
import { Effect } from "effect"
import { encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { Groups } from "#core/groups/rules/groups.ts"
import { checkpointSlices, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { type Command } from "#core/log/format/command.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { agentOf, makeWorld } from "../../unit/log/log-harness.ts"
import {
  type Figures,
  isMet,
  measureInProcess,
  median,
  printTable,
  processCpuMs,
  quantile,
  rounded
} from "../benchmark.ts"
import { usedBytes } from "../../support/collect-garbage.ts"
import { defaultGroupSettings, noTopics } from "../../unit/groups/rules/default-settings.ts"
import { type CommitOffsets } from "#core/log/features/groups/feature.ts"

const startMs = 1_790_000_000_000
const partitionsPerTopic = 100
const topicCount = 100
const topicIds = Array.from({ length: topicCount }, (_, n) => `70${n.toString(16).padStart(30, "0")}`)

interface Timed {
  readonly decideMs: number
  readonly encodeMs: number
  readonly applyMs: number
  readonly bytes: number
}

function settle(state: MutableLogState, commands: ReadonlyArray<Command>, nowMs: number): Timed {
  const begunMs = processCpuMs()
  const { effects, results } = decide(state, commands, { nowMs })
  const decidedMs = processCpuMs()
  const entry = encodeEntry(effects)
  const encodedMs = processCpuMs()
  const nonce = randomBytes(16).toString("hex")
  applyRow(state, { shard: 0, seq: state.seq + 1, epoch: 0, nonce, prevNonce: state.nonce, isKept: false, entry })
  const appliedMs = processCpuMs()
  for (const answer of results) {
    if ("result" in answer && answer.result === "full") throw new Error("there is no room for so much")
  }
  const times = { decideMs: decidedMs - begunMs, encodeMs: encodedMs - decidedMs, applyMs: appliedMs - encodedMs }
  return { ...times, bytes: entry.length }
}

function stateWithTopics(): MutableLogState {
  const state = createLogState(0)
  const topics = topicIds.map((topicId, n) => ({ kind: "create-topic", topicId, name: `topic-${n}` }) as const)
  settle(
    state,
    [
      { kind: "raise-format", level: FORMAT_LEVEL },
      ...topics.map((topic) => ({ ...topic, partitions: partitionsPerTopic, configs: [] }))
    ],
    startMs
  )
  return state
}

/** Builds a commit of `offsets` partitions of one topic. The first partition depends on the group. */
function commitOf(group: number, offsets: number, offset: number): Command {
  return {
    kind: "commit-offsets",
    epoch: 0,
    groupId: `consumer-group-${group}`,
    offsets: Array.from({ length: offsets }, (_, n) => ({
      topicId: topicIds[group % topicCount]!,
      partition: (group + n) % partitionsPerTopic,
      offset: offset + n,
      leaderEpoch: 0,
      metadata: "",
      expiresAtMs: -1
    }))
  }
}

/** Commits offsets for all groups, with one entry per 250 groups. */
function commitAll(state: MutableLogState, groups: number, offsets: number, round: number): ReadonlyArray<Timed> {
  const timed: Array<Timed> = []
  for (let first = 0; first < groups; first += 250) {
    const commands = Array.from({ length: Math.min(250, groups - first) }, (_, n) =>
      commitOf(first + n, offsets, 1_000_000 + round * 1_000)
    )
    timed.push(settle(state, commands, startMs + round * 1_000 + first))
  }
  return timed
}

/** Loads groups without members into a coordinator's state. */
function loadEmptyGroups(count: number): Groups {
  const groups = new Groups(defaultGroupSettings, noTopics)
  const snapshot = { protocolType: "consumer", generation: 3, protocol: null, leader: null, members: [] }
  const records = new Map([["classic", encodeGroupSnapshot(snapshot)]])
  for (let index = 0; index < count; index += 1) groups.load(`group-${index}`, records, 0)
  return groups
}

async function memoryOf(groups: number, offsets: number): Promise<Figures> {
  commitAll(stateWithTopics(), 1_000, offsets, 0)
  const state = stateWithTopics()
  const before = await usedBytes()
  for (let round = 0; round < 3; round += 1) commitAll(state, groups, offsets, round)
  const bytes = (await usedBytes()) - before
  const coordinated = loadEmptyGroups(groups)
  const bytesAtCoordinator = (await usedBytes()) - before
  if (state.groupLogs.offsetCount !== groups * offsets) throw new Error("offsets are missing")
  if (coordinated.get("group-0") === undefined) throw new Error("groups are missing")
  return {
    bytesPerGroup: rounded(bytes / groups, 0),
    bytesPerOffset: rounded(bytes / groups / offsets, 1),
    bytesPerGroupAtCoordinator: rounded(bytesAtCoordinator / groups, 0)
  }
}

/** Measures an entry in which 1,000 groups commit 10 partitions each. */
function entryCosts(rounds: number): Figures {
  const state = stateWithTopics()
  const all: Array<Timed> = []
  for (let round = 0; round < rounds; round += 1) {
    const commands = Array.from({ length: 1_000 }, (_, group) => commitOf(group, 10, 1_000_000 + round * 1_000))
    all.push(settle(state, commands, startMs + round * 1_000))
  }
  const last = all.slice(rounds / 2)
  return {
    decideMs: rounded(median(last.map(({ decideMs }) => decideMs))),
    encodeMs: rounded(median(last.map(({ encodeMs }) => encodeMs))),
    applyMs: rounded(median(last.map(({ applyMs }) => applyMs))),
    bytes: last[0]!.bytes
  }
}

function checkpointCosts(groups: number, offsets: number, rounds: number): Figures {
  const state = stateWithTopics()
  commitAll(state, groups, offsets, 0)
  const figures: Array<Record<"captureMs" | "longestSliceMs" | "totalMs" | "restoreMs" | "bytes" | "nextMs", number>> =
    []
  for (let round = 1; round <= rounds; round += 1) {
    const begunMs = processCpuMs()
    const slices = checkpointSlices(state)
    const captureMs = processCpuMs() - begunMs
    // The first commits after the capture must copy the captured state before they change it.
    const next = commitAll(state, 250, offsets, round)[0]!
    let longestSliceMs = 0
    let totalMs = 0
    for (;;) {
      const beforeMs = processCpuMs()
      const slice = slices.next()
      const sliceMs = processCpuMs() - beforeMs
      totalMs += sliceMs
      longestSliceMs = Math.max(longestSliceMs, sliceMs)
      if (slice.done !== true) continue
      const { chunks } = slice.value
      const restoringMs = processCpuMs()
      restoreLogState(createLogState(0), chunks)
      const restoreMs = processCpuMs() - restoringMs
      const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
      figures.push({ captureMs, longestSliceMs, totalMs, restoreMs, bytes, nextMs: next.decideMs + next.applyMs })
      break
    }
  }
  const medianOf = (name: keyof (typeof figures)[number]): number => rounded(median(figures.map((each) => each[name])))
  return {
    bytesPerOffset: rounded(medianOf("bytes") / (groups * offsets), 1),
    captureMs: medianOf("captureMs"),
    longestSliceMs: medianOf("longestSliceMs"),
    totalMs: medianOf("totalMs"),
    restoreMs: medianOf("restoreMs"),
    nextEntryMs: medianOf("nextMs")
  }
}

/** Measures one agent's log while 1,000 groups each commit once per second, at random phases. */
async function loadOf(insertMs: number, seconds: number): Promise<Figures> {
  const groups = 1_000
  const program = Effect.gen(function* () {
    const world = yield* makeWorld
    const slow = ({ operation }: { readonly operation: string }) =>
      operation === "append" ? ({ kind: "delay", delayMs: insertMs } as const) : undefined
    const { log, view } = yield* agentOf(world, { plan: slow })
    while (!view.isActing()) yield* Effect.sleep(10)
    for (const [n, id] of topicIds.entries()) {
      const name = `topic-${n}`
      yield* log.submit({ kind: "create-topic", topicId: id, name, partitions: partitionsPerTopic, configs: [] })
    }
    const latenciesMs: number[] = []
    const firstSeq = log.state.seq
    const begunMs = performance.now()
    const begunProcessorMs = processCpuMs()
    const consumer = Effect.fnUntraced(function* (group: number) {
      yield* Effect.sleep(Math.random() * 1_000)
      for (let round = 1; round <= seconds; round += 1) {
        const askedMs = performance.now()
        yield* log.submit({ ...commitOf(group, 10, round * 1_000), epoch: log.state.epoch } as CommitOffsets)
        latenciesMs.push(performance.now() - askedMs)
        yield* Effect.sleep(Math.max(0, 1_000 - (performance.now() - askedMs)))
      }
    })
    yield* Effect.all(
      Array.from({ length: groups }, (_, group) => consumer(group)),
      { concurrency: "unbounded", discard: true }
    )
    const lastedMs = performance.now() - begunMs
    latenciesMs.sort((a, b) => a - b)
    return {
      commitsPerSecond: rounded((latenciesMs.length / lastedMs) * 1_000, 0),
      entriesPerSecond: rounded(((log.state.seq - firstSeq) / lastedMs) * 1_000, 1),
      p50Ms: rounded(quantile(latenciesMs, 0.5)),
      p99Ms: rounded(quantile(latenciesMs, 0.99)),
      processorPercent: rounded(((processCpuMs() - begunProcessorMs) / lastedMs) * 100, 1)
    }
  })
  return await Effect.runPromise(Effect.scoped(program))
}

const OF_TEN = "1,000 groups x 10"
/** The target for the memory of a group, not counting its members. */
const GROUP_BYTES_BAR = 4_096
const PARTS: Readonly<Record<string, (isQuick: boolean) => Figures | Promise<Figures>>> = {
  [OF_TEN]: () => memoryOf(1_000, 10),
  "50,000 groups x 1": (isQuick) => memoryOf(isQuick ? 5_000 : 50_000, 1),
  "50,000 groups x 20": (isQuick) => memoryOf(isQuick ? 5_000 : 50_000, 20),
  "entry of 1,000 commits of 10": (isQuick) => entryCosts(isQuick ? 10 : 60),
  "1,000 groups x 10 each second, INSERT 5 ms": (isQuick) => loadOf(5, isQuick ? 3 : 20),
  "1,000 groups x 10 each second, INSERT 65 ms": (isQuick) => loadOf(65, isQuick ? 3 : 20),
  "checkpoint of 1,000,000 offsets": (isQuick) => checkpointCosts(isQuick ? 5_000 : 50_000, 20, isQuick ? 3 : 9)
}

const inProcess = (part: string, isQuick: boolean): Promise<Figures> =>
  measureInProcess(
    import.meta.filename,
    ["--part", part, ...(isQuick ? ["--quick"] : [])],
    ["--expose-gc", "--disable-warning=ExperimentalWarning"]
  )

export async function run(options: { readonly quick?: boolean } = {}): Promise<Figures> {
  const figures: Record<string, Figures> = {}
  for (const part of Object.keys(PARTS)) figures[part] = await inProcess(part, options.quick === true)
  for (const [part, all] of Object.entries(figures)) {
    printTable([[part, ""], ...Object.entries(all).map(([name, value]) => [name, JSON.stringify(value)])])
  }
  const ofTen = figures[OF_TEN]!["bytesPerGroupAtCoordinator"] as number
  console.log(
    `  a group with ten offsets at its coordinator, <= ${GROUP_BYTES_BAR} bytes: ${isMet(ofTen, GROUP_BYTES_BAR)}`
  )
  return figures
}

const isQuick = process.argv.includes("--quick")
if (process.argv[2] === "--part") {
  process.send!(await PARTS[process.argv[3]!]!(isQuick))
  process.disconnect()
} else if (import.meta.main) await run({ quick: isQuick })
