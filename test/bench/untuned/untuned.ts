/**
 * Measures applications that nobody has tuned: real clients with their default settings and records of 1 KB.
 *
 * Each application (cases.ts) runs on one local Kafka broker, on a Kafka whose second copy is 65 ms away, and in two
 * regions of `meridian playground --realistic` (sides.ts). Only one cluster runs at a time. The cases of crowd.ts then
 * measure whether one producer can slow many others down.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { kafkaMissing } from "../../peers/apache-kafka/installation.ts"
import { isInstalled } from "../../peers/child-process.ts"
import { PROGRAMS } from "../../peers/untuned-clients/untuned-clients.ts"
import { repository } from "../../support/repository.ts"
import { type Benchmark, type BenchmarkOptions, type Figures, rounded, selectByName } from "../benchmark.ts"
import { renderBarChart } from "../charts/bar-chart.ts"
import { untunedChart } from "../charts/charts.ts"
import { startRealisticPlayground } from "../realistic-playground.ts"
import { CASES, COLUMNS, rowNameOf, type SideName, TABLE_HEADING, type UntunedCase } from "./cases.ts"
import { CROWDS, measureCrowds } from "./crowd.ts"
import { measure } from "./measure.ts"
import { enterRegion, type Side, startLocalKafka, startStretched } from "./sides.ts"
import { figureText, resultTable } from "./table.ts"

const SECONDS = { quick: 2, full: 20 }
/** A new cluster first runs an application for this long, so that its code is compiled. */
const WARM_UP_SECONDS = 8
const SIDES = (Object.keys(COLUMNS) as SideName[]).map((name) => ({ name }))
const CHART_FILE = join(repository, ".meridian", "untuned.svg")

interface Run {
  readonly dir: string
  readonly seconds: number
  readonly warmsUp: boolean
  readonly results: Map<UntunedCase, Partial<Record<SideName, number>>>
  readonly failures: string[]
}

export const untuned: Benchmark = {
  name: "untuned",
  needsKafka: false,
  missing: async () => (isInstalled("kcat", ["-V"]) ? undefined : "kcat is missing: apt-get install kcat"),
  run: async (options) => {
    if (options.cases?.includes("list") === true) return listCases()
    const chosen = selectByName("case", [...CASES, ...CROWDS], options.cases)
    const cases = await installed(CASES.filter((each) => chosen.includes(each)))
    const crowds = CROWDS.filter((each) => chosen.includes(each))
    const sides = cases.length === 0 ? [] : await availableSides(options)
    const seconds = options.seconds ?? (options.quick ? SECONDS.quick : SECONDS.full)
    const results = new Map(cases.map((each) => [each, {}]))
    const run: Run = { dir: options.dir, seconds, warmsUp: !options.quick, results, failures: [] }
    if (sides.includes("kafka")) await measureSide(run, "kafka", await startLocalKafka(run.dir))
    if (sides.includes("stretched")) await measureSide(run, "stretched", await startStretched(run.dir))
    let ofCrowds: Figures = {}
    try {
      if (sides.includes("home") || sides.includes("remote") || crowds.length > 0) {
        const regions = await startRealisticPlayground(join(run.dir, "playground"), options.throughput?.settings)
        if (sides.includes("home")) await measureSide(run, "home", await enterRegion(regions, "home"))
        if (sides.includes("remote")) await measureSide(run, "remote", await enterRegion(regions, "west"))
        ofCrowds = await measureCrowds(regions, crowds, seconds)
        await regions.stop()
      }
    } finally {
      if (cases.length > 0) report(run, sides)
    }
    if (run.failures.length > 0) throw new Error(run.failures.join("\n"))
    return { ...Object.fromEntries(Array.from(results, ([{ name }, figures]) => [name, figures])), ...ofCrowds }
  }
}

function listCases(): Figures {
  for (const each of CASES) console.log(`  ${each.name.padEnd(16)} ${rowNameOf(each)}`)
  for (const { name, doc } of CROWDS) console.log(`  ${name.padEnd(16)} ${doc}`)
  return {}
}

/** Installs the clients before any cluster runs, and leaves out the cases whose client cannot run on this machine. */
async function installed(cases: readonly UntunedCase[]): Promise<readonly UntunedCase[]> {
  const present: UntunedCase[] = []
  for (const each of cases) {
    const { missing, install } = PROGRAMS[each.library]
    const reason = await missing()
    if (reason === undefined) {
      await install()
      present.push(each)
    } else console.log(`  left out: ${each.name}, because ${reason}`)
  }
  return present
}

async function availableSides(options: BenchmarkOptions): Promise<readonly SideName[]> {
  const sides = selectByName("side", SIDES, options.sides).map(({ name }) => name)
  const ofMeridian = sides.filter((side) => side === "home" || side === "remote")
  const reason = ofMeridian.length < sides.length ? await kafkaMissing() : undefined
  if (reason !== undefined) console.log(`  left out: Kafka, because ${reason}`)
  return reason === undefined ? sides : ofMeridian
}

/** A case that fails does not stop the others. */
async function measureSide({ dir, seconds, warmsUp, results, failures }: Run, name: SideName, side: Side) {
  const [first] = results.keys()
  if (warmsUp) await measure(first!, side, { topic: `warm-up-${name}`, seconds: WARM_UP_SECONDS, dir })
  for (const [each, figures] of results) {
    const label = `${COLUMNS[name]}: ${each.name}`
    try {
      const { figure, records } = await measure(each, side, { topic: `${each.name}-${name}`, seconds, dir })
      figures[name] = rounded(figure, 1)
      console.log(`  ${label}: ${figureText(figure)} ${each.unit} (${records} records read back)`)
    } catch (error) {
      failures.push(`${label}: ${String(error)}`)
      console.log(`  ${label}: FAILED`)
    }
  }
  await side.stop()
}

function report({ results }: Run, sides: readonly SideName[]): void {
  const table = resultTable(results, sides)
  console.log(`\n${table}`)
  const isComplete = [...results.values()].every((figures) => SIDES.every(({ name }) => name in figures))
  if (!isComplete) return
  mkdirSync(dirname(CHART_FILE), { recursive: true })
  writeFileSync(CHART_FILE, renderBarChart(untunedChart(`# ${TABLE_HEADING}\n\n${table}`, [...results.keys()])))
  console.log(`  chart: ${CHART_FILE}`)
}
