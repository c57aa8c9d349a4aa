/** The charts of docs/benchmarks.md. Each one selects cells from that page's tables, which are the only source of the figures. */
import { readFileSync, writeFileSync } from "node:fs"
import { CASES, COLUMNS, LIMIT_COLUMN, rowNameOf, TABLE_HEADING } from "../untuned/cases.ts"
import { type BarChart, type BarGroup, renderBarChart } from "./bar-chart.ts"
import { parseTable } from "./markdown-table.ts"

const DOCS = new URL("../../../docs/", import.meta.url)

function latencyChart(page: string): BarChart {
  const table = parseTable(page, "Write latency")
  const group = (topic: string, detail: string): BarGroup => ({
    label: [topic, detail],
    bars: ["in the home region", "65 ms away", "80 ms away"].map((label) => ({ label, figure: table(topic, label) }))
  })
  return {
    title: "Write latency by placement",
    subtitle: "Median in ms, on a quiet cluster with three emulated regions. Shorter is better.",
    groups: [
      group("quorum", "plus PUT and batching"),
      group("async", "plus PUT and batching"),
      group("local", "plus PUT and batching"),
      group("inline", "in total")
    ]
  }
}

function throughputChart(page: string): BarChart {
  const table = parseTable(page, "CPU time for the same job")
  const group = (load: string, codec: string): BarGroup => ({
    label: [load, `JSON with ${codec}`],
    bars: [
      { label: "Meridian", figure: table(`${load}, ${codec}`, "Meridian") },
      { label: "Kafka", figure: table(`${load}, ${codec}`, "Kafka"), isBaseline: true }
    ]
  })
  return {
    title: "CPU time of three agents and of three Kafka brokers",
    subtitle:
      "ms for an MB that is written once and read by three groups, with TLS and three copies. Shorter is better.",
    groups: ["steady", "backlog"].flatMap((load) => [group(load, "lz4"), group(load, "zstd")])
  }
}

function failoverChart(page: string): BarChart {
  const sequencer = parseTable(page, "Loss of the sequencer")
  const region = parseTable(page, "Loss of a region")
  return {
    title: "Pause of clients in a failover",
    subtitle: "Longest pause in seconds, on PostgreSQL. The pale part of a bar is the range. Shorter is better.",
    groups: [
      {
        label: ["the sequencer"],
        bars: [
          { label: "is killed", figure: sequencer("killed, on PostgreSQL", "longest pause") },
          { label: "freezes", figure: sequencer("frozen, on PostgreSQL", "longest pause") }
        ]
      },
      {
        label: ["the client's region"],
        bars: [
          { label: "is drained", figure: region("the region is drained", "pause of clients") },
          { label: "loses its agents", figure: region("the region's agents fail", "pause of clients") },
          {
            label: "fails with the database's primary",
            figure: region("the region fails with the database's primary", "pause of clients")
          }
        ]
      }
    ]
  }
}

function mirroringChart(page: string): BarChart {
  const group = (heading: string, name: string): BarGroup => {
    const table = parseTable(page, heading)
    return {
      label: [name],
      bars: [
        { label: "Meridian", figure: table("Meridian", "records per second") },
        { label: "MirrorMaker 2", figure: table("MirrorMaker 2", "records per second"), isBaseline: true }
      ]
    }
  }
  return {
    title: "Mirroring compared with MirrorMaker 2",
    subtitle: "Records of 1 KiB per second, on two cores. The pale part of a bar is the range. Longer is better.",
    groups: [group("Mirroring from Kafka", "from Kafka"), group("Feeding back to Kafka", "back to Kafka")]
  }
}

/** The chart omits the local Kafka, whose bars would make all others too short to compare. */
export function untunedChart(page: string, cases = CASES): BarChart {
  const table = parseTable(page, TABLE_HEADING)
  return {
    title: "Applications with default settings",
    subtitle: "The second copy is 65 ms away. Each application has its own scale. Longer is better, except for ms.",
    hasMixedUnits: true,
    groups: cases.map((each) => {
      const bar = (column: string, label = column) => {
        const figure = table(rowNameOf(each), column)
        return { label, figure: { ...figure, text: `${figure.text} ${each.unit}` } }
      }
      return {
        label: each.label,
        bars: [
          bar(COLUMNS.home),
          bar(COLUMNS.remote),
          { ...bar(COLUMNS.stretched, each.hasOneAck ? "Kafka, only one copy" : COLUMNS.stretched), isBaseline: true },
          { ...bar(LIMIT_COLUMN), isBaseline: true }
        ]
      }
    })
  }
}

const CHARTS = {
  "untuned.svg": untunedChart,
  "write-latency.svg": latencyChart,
  "throughput.svg": throughputChart,
  "failover.svg": failoverChart,
  "mirroring.svg": mirroringChart
}

/** Returns the file of each chart, with the content that the page's tables give it now. */
export function renderCharts(): ReadonlyArray<{ readonly file: URL; readonly svg: string }> {
  const page = readFileSync(new URL("benchmarks.md", DOCS), "utf8")
  return Object.entries(CHARTS).map(([name, buildChart]) => ({
    file: new URL(`images/${name}`, DOCS),
    svg: renderBarChart(buildChart(page))
  }))
}

export function saveCharts(): void {
  for (const { file, svg } of renderCharts()) writeFileSync(file, svg)
}
