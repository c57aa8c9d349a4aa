/** Prints the outcome of a scenario, and returns its figures. */
import { GiB, KiB, MiB } from "#core/model/byte-units.ts"
import { type Figures, rounded } from "../benchmark.ts"
import { BACKLOGS, GROWTH_MAX } from "./backlogs.ts"
import { type Outcome } from "./outcome.ts"
import { type Scenario } from "./scenarios.ts"
import { ACTIVITIES } from "./thread.ts"
import { type Snapshot } from "./timeline.ts"
import { judge, phasesOf, type ThreadUse } from "./verdict.ts"

const CHART_COLUMNS = 60
const BARS = "▁▂▃▄▅▆▇█"

export const describe = (scenario: Scenario): string => {
  const { bytesPerSecond, partitions, batchBytes, agents, memoryBytes, costs, fanOut, seconds } = scenario
  const load = `${rounded(bytesPerSecond / 1e9)} GB/s, ${count(partitions)} partitions, batches of ${batchBytes / KiB} KiB`
  const cluster = `${agents} agents with ${memoryBytes / GiB} GiB, costs of ${costs}`
  return `${load}, fan-out ${fanOut}, ${cluster}, ${seconds} s`
}

export const report = (outcome: Outcome): Figures => {
  const { scenario, timeline, stored, logStateBytes, agentBytes, warnings } = outcome
  line(scenario.name, describe(scenario))
  const phases = phasesOf(scenario, timeline).map(
    ({ name, snapshots }) => [name, reportPhase(scenario, name, snapshots)] as const
  )
  if (scenario.lossAtSeconds !== undefined) {
    line("  whole run", `the longest stall is ${count(Math.max(...timeline.map(({ stallMs }) => stallMs)))} ms`)
  }
  if (scenario.purgedPages !== undefined) {
    const start = timeline.findLast(({ pagesToPurge }) => pagesToPurge === scenario.purgedPages)!.seconds
    const end = timeline.find(({ pagesToPurge }) => pagesToPurge === 0)?.seconds ?? "beyond the end"
    line("  purge", `${count(scenario.purgedPages)} index pages, from second ${start} to ${end}`)
  }
  line("  stored", `${count(stored.rows)} rows with ${count(stored.bytes / 1e6)} MB in the database at the end`)
  line("  memory", `${count(logStateBytes / MiB)} MiB of log state, ${count(agentBytes / MiB)} MiB with full buffers`)
  if (Object.keys(warnings).length > 0) line("  warnings", JSON.stringify(warnings))
  drawBacklogs(timeline)
  return {
    ...Object.fromEntries(phases),
    storedRows: stored.rows,
    storedBytes: stored.bytes,
    logStateBytes,
    agentBytes
  }
}

const reportPhase = ({ judged }: Scenario, name: string, snapshots: ReadonlyArray<Snapshot>): Figures => {
  const { wall, backlogs, stallMs, sequencer, busiest } = judge(snapshots, judged)
  const [first, last] = [snapshots[0]!, snapshots.at(-1)!]
  const rate = (totalOf: (snapshot: Snapshot) => number): number =>
    (totalOf(last) - totalOf(first)) / (last.seconds - first.seconds)
  const counted = (counter: keyof Snapshot["counters"]): number => rate(({ counters }) => counters[counter])
  const figures = {
    isKeepingUp: Number(wall === undefined),
    acknowledgedMegabytes: rounded(rate(({ acknowledgedBytes }) => acknowledgedBytes) / 1e6, 0),
    stallMs: rounded(stallMs, 0),
    segments: rounded(counted("segments"), 0),
    runs: rounded(counted("runs"), 0),
    sequencerThread: rounded(sequencer.total),
    busiestThread: rounded(busiest.total),
    rows: rounded(
      rate(({ databaseWrites }) => databaseWrites.rows),
      0
    ),
    rowMegabytes: rounded(rate(({ databaseWrites }) => databaseWrites.bytes) / 1e6),
    databaseCores: rounded(rate(({ databaseServerMs }) => databaseServerMs) / 1_000),
    peerMegabytes: rounded(counted("peerBytes") / 1e6, 0),
    peerBytesPerServed: rounded(counted("peerBytes") / Math.max(1, counted("servedBytes"))),
    logPeerMegabytes: rounded(counted("logPeerBytes") / 1e6, 1),
    mergedMegabytes: rounded(counted("mergedBytes") / 1e6, 0),
    mergeGets: rounded(counted("mergeGets"), 0),
    mergeReadMegabytes: rounded(counted("mergeReadBytes") / 1e6, 0)
  }
  const peaks = BACKLOGS.map((backlog) => {
    const { peakSeconds, growth } = backlogs[backlog]
    const trend = judged.includes(backlog)
      ? `${growth > GROWTH_MAX ? "GROWS" : "flat"}, ${rounded(growth)}`
      : "not judged"
    return `${backlog} ${count(Math.max(0, peakSeconds))} (${trend})`
  })
  const result = wall === undefined ? "keeps up" : `WALL: ${wall}`
  line(`  ${name}`, `seconds ${first.seconds} to ${last.seconds}: ${result}`)
  line("    producers", `${count(figures.acknowledgedMegabytes)} MB/s, the longest stall is ${figures.stallMs} ms`)
  line("    backlogs", `peak in seconds of load (growth): ${peaks.join(", ")}`)
  line(
    "    sequencer",
    `${count(figures.runs)} runs/s in ${count(figures.segments)} segments, ${threadText(sequencer)}`
  )
  line("    busiest", threadText(busiest))
  line(
    "    database",
    `${count(figures.rows)} rows/s and ${figures.rowMegabytes} MB/s changed, ${figures.databaseCores} cores`
  )
  const records = `${count(figures.peerMegabytes)} MB/s of records (${figures.peerBytesPerServed} per byte served)`
  line("    peers", `${records}, ${figures.logPeerMegabytes} MB/s of log`)
  const reads = `${count(figures.mergeGets)} GETs/s for ${count(figures.mergeReadMegabytes)} MB/s`
  line("    merging", `${count(figures.mergedMegabytes)} MB/s in each region, with ${reads}`)
  return figures
}

/** Draws each backlog over the whole run. A column shows the largest value in its time, on the row's own scale. */
const drawBacklogs = (timeline: ReadonlyArray<Snapshot>): void => {
  const samples = timeline.slice(1)
  const columns = Map.groupBy(samples, (_, at) => Math.floor((at * CHART_COLUMNS) / samples.length))
  for (const backlog of BACKLOGS) {
    const values = [...columns.values()].map((some) => Math.max(0, ...some.map(({ backlogs }) => backlogs[backlog])))
    const top = Math.max(1, ...values)
    const bars = values.map((value) => BARS[Math.round((value / top) * (BARS.length - 1))])
    line(`  ${backlog}`, `${bars.join("")} 0 to ${count(top)} s`)
  }
}

const threadText = ({ total, byActivity }: ThreadUse): string => {
  const parts = ACTIVITIES.filter((activity) => byActivity[activity] >= 0.005)
  return `${count(100 * total)} % of its thread: ${parts.map((each) => `${each} ${count(100 * byActivity[each])}`).join(", ")}`
}

const count = (value: number): string => Math.round(value).toLocaleString("en-US")

const line = (label: string, text: string): void => console.log(`  ${label.padEnd(18)} ${text}`)
