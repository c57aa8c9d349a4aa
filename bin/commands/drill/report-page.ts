/**
 * Renders the report of a drill as one self-contained HTML page that auditors can also print [pure].
 *
 * All text that comes from outside passes through `escape`.
 */
import type { Lines, Rows } from "../shared/output.ts"
import { lengthOf } from "./pauses.ts"
import {
  type AbortedReport,
  allClientsOf,
  countText,
  type DrillReport,
  healedText,
  PLACEMENT_COLUMNS,
  placementRows,
  secondsText,
  shareGroupText,
  transactionsText
} from "./report.ts"

export const reportPage = (report: DrillReport): string => {
  const { region, phases, verdict } = report
  return pageOf(report, {
    heading: `Region ${region} was down for ${secondsText(phases.backMs - phases.awayMs)}`,
    verdict: { kind: verdict, name: verdict === "passed" ? "Passed" : "Failed", text: verdictOf(report) },
    main: `${figuresOf(report)}
<section><h2>What each client saw</h2>
${outageChart(report)}
<div class="clients">${clientsOf(report)}</div></section>
${timelineOf(report)}
${wrongRecords("The first incorrect records", report.delivery)}
${placementsOf(report)}
${transactionsOf(report)}
${shareGroupOf(report)}
<section class="pair">
<div><h2>What was taken down</h2>${listOf(report.cut)}</div>
<div><h2>What kept running</h2>${listOf(report.notCut)}</div>
</section>
<section><h2>Method</h2>
<p>Each producer numbered its records for each partition. A record counts as acknowledged once a broker has confirmed it.
The consumer in each region read topic ${escape(report.topic)} from its first offset to its last. Every acknowledged
record had to appear exactly once, in the order in which it was sent. An unacknowledged record may be present or absent, but
must not appear twice.</p></section>`
  })
}

export const abortedPage = (report: AbortedReport): string =>
  pageOf(report, {
    heading: `The drill of region ${report.region} was aborted`,
    verdict: { kind: "failed", name: "Aborted", text: `${report.problems.join("; ")}. This report proves nothing.` },
    main: timelineOf(report)
  })

/** `main` is HTML. All other fields are plain text. */
interface Content {
  readonly heading: string
  readonly verdict: { readonly kind: "passed" | "failed"; readonly name: string; readonly text: string }
  readonly main: string
}

const pageOf = (report: DrillReport | AbortedReport, { heading, verdict, main }: Content): string => {
  const { region, place, startedAt, endedAt, settings, versions } = report
  const title = `Region drill: ${region}, ${startedAt.slice(0, 10)}`
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escape(title)}</title>
<style>${PAGE_STYLE}</style>
</head>
<body>
<header>
<p class="kind">Region drill · Meridian</p>
<h1>${escape(heading)}</h1>
<p>${timeText(startedAt)} to ${timeText(endedAt)} · ${escape(place)}</p>
<div class="verdict ${verdict.kind}"><strong>${verdict.name}</strong> ${escape(verdict.text)}</div>
</header>
<main>
${main}
<section class="pair">
<div><h2>Settings</h2>${tableOf(["setting", "value"], Object.entries(settings))}</div>
<div><h2>Versions</h2>${tableOf(["component", "version"], Object.entries(versions))}</div>
</section>
</main>
</body>
</html>
`
}

const timelineOf = ({ timeline }: DrillReport | AbortedReport): string => {
  const rows = timeline.map(({ atMs, who, what }) => [atText(atMs), who, what])
  return `<section class="timeline"><h2>Timeline</h2>\n${tableOf(["time", "source", "event"], rows, [0])}</section>`
}

/** Formats a time since the start of the drill. */
const atText = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

const timeText = (iso: string): string => `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`

const verdictOf = ({ problems, delivery, transactions, shareGroup }: DrillReport): string =>
  problems.length > 0
    ? `${problems.join("; ")}.`
    : `All ${countText(delivery.acknowledged)} acknowledged records were read in every region, once and in order.` +
      (transactions.wasRun ? "" : " Transactions were not tested.") +
      (shareGroup.wasRun ? "" : " Share groups were not tested.")

const figuresOf = (report: DrillReport): string => {
  const { acknowledged, sent, lost, doubled, outOfOrder } = report.delivery
  const figures: ReadonlyArray<readonly [name: string, value: string, isBad: boolean]> = [
    ["acknowledged", countText(acknowledged), acknowledged === 0],
    ["unacknowledged", countText(sent - acknowledged), false],
    ["lost", countText(lost), lost > 0],
    ["duplicated", countText(doubled), doubled > 0],
    ["order", outOfOrder === 0 ? "kept" : `broken ${countText(outOfOrder)}×`, outOfOrder > 0],
    ["recovery time", healedText(report), report.phases.healedMs === null]
  ]
  const cells = figures.map(
    ([name, value, isBad]) => `<div${isBad ? ' class="bad"' : ""}><dt>${name}</dt><dd>${escape(value)}</dd></div>`
  )
  return `<dl class="figures">${cells.join("")}</dl>`
}

const clientsOf = (report: DrillReport): string => {
  const rows = allClientsOf(report).map(({ kind, region, records, longestPause, problem }) => [
    `${kind} ${region}${problem === undefined ? "" : `: ${problem}`}`,
    countText(records),
    secondsText(lengthOf(longestPause)),
    `${atText(longestPause.fromMs)} to ${atText(longestPause.toMs)}`
  ])
  return tableOf(["client", "records", "longest pause", "when"], rows, [1, 2, 3])
}

const placementsOf = (report: DrillReport): string => {
  const details = report.placements.map((each) =>
    each.wasRun
      ? wrongRecords(`The first incorrect records of ${escape(each.placement)}`, each.delivery)
      : `<p>${escape(each.placement)} was not tested: ${escape(each.why)}.</p>`
  )
  return `<section><h2>Placements</h2>${tableOf(PLACEMENT_COLUMNS, placementRows(report), [1, 2, 3, 4])}
<p>Each placement had its own topic and clients. A topic that is pinned to the failed region is expected to pause until the
region is back. The drill restores the region, so it does not show what async and local topics lose if a region never
returns.</p></section>
${details.join("")}`
}

const transactionsOf = ({ transactions }: DrillReport): string => {
  const result = `<section><h2>Transactions</h2><p>${escape(transactionsText(transactions))}.</p>`
  if (!transactions.wasRun) return `${result}</section>`
  return `${result}
<p>In each region, a processor read every record and wrote the record's offset to topic ${escape(transactions.topic)}. It
committed its consumer offsets in the same transaction, and aborted every fifth transaction. A read_committed consumer had to read
each offset exactly once and in order from each processor, and no aborted record.</p></section>
${wrongRecords("The first incorrect transactional records", transactions.delivery)}`
}

const shareGroupOf = ({ shareGroup }: DrillReport): string => {
  const result = `<section><h2>Share group</h2><p>${escape(shareGroupText(shareGroup))}.</p>`
  if (!shareGroup.wasRun) return `${result}</section>`
  const { redelivered, examples } = shareGroup.jobs
  const rows = examples.map(({ problem, partition, offset }) => [problem, partition, offset])
  return `${result}
<p>Each record was a job for share group ${escape(shareGroup.group)}, which had a worker in each region. Every job had to be
accepted by a worker, and must not be delivered after its acceptance was confirmed. Redeliveries before that confirmation are
allowed, and the workers counted ${countText(redelivered)}.</p>
${rows.length === 0 ? "" : tableOf(["first incorrect jobs", "partition", "offset"], rows, [1, 2])}</section>`
}

const wrongRecords = (heading: string, { examples }: DrillReport["delivery"]): string => {
  const rows = examples.map(({ problem, consumer, producer, partition, number }) => {
    return [problem === "doubled" ? "duplicated" : problem, consumer, producer, partition, number]
  })
  const table = tableOf(["problem", "consumer", "producer", "partition", "number"], rows)
  return rows.length === 0 ? "" : `<section><h2>${heading}</h2>${table}</section>`
}

const listOf = (texts: ReadonlyArray<string>): string =>
  `<ul>${texts.map((text) => `<li>${escape(text)}</li>`).join("")}</ul>`

/** The labels of this many ticks fit on a phone. */
const TICKS_MAX = 6

/**
 * Draws one bar for each client on a time axis, with a gap for each pause. The chart is HTML with positions in percent.
 * Unlike a scaled image, its text keeps its size on a narrow screen.
 */
const outageChart = (report: DrillReport): string => {
  const { phases, region } = report
  const clients = allClientsOf(report)
  const { beginMs, awayMs, backMs, healedMs, endMs } = phases
  const percent = (ms: number): number => Math.round((ms / (endMs - beginMs)) * 10_000) / 100
  const at = (ms: number): string => `left:${percent(ms - beginMs)}%`
  const range = (name: string, fromMs: number, toMs: number, text = ""): string =>
    `<span class="${name}" style="${at(fromMs)};width:${percent(toMs - fromMs)}%" title="${secondsText(toMs - fromMs)}">${text}</span>`
  const phaseRanges = range("outage", awayMs, backMs) + (healedMs === null ? "" : range("recovery", backMs, healedMs))
  const rows = clients.map(({ kind, region: home, pauses }) => {
    const gaps = pauses.map((pause) => range("gap", pause.fromMs, pause.toMs, `<b>${secondsText(lengthOf(pause))}</b>`))
    const track = `<div class="track">${phaseRanges}<span class="work"></span>${gaps.join("")}</div>`
    return `<div class="label">${escape(`${kind} ${home}`)}</div>${track}`
  })
  const step = tickStepOf(endMs - beginMs)
  const first = Math.ceil(beginMs / step)
  const ticks = Array.from({ length: Math.floor(endMs / step) - first + 1 }, (_, index) => {
    const ms = (first + index) * step
    return `<span class="tick" style="${at(ms)}">${ms / 1_000} s</span>`
  })
  const description = `${clients.length} clients over ${secondsText(endMs - beginMs)}; region ${region} was down from ${secondsText(awayMs)} to ${secondsText(backMs)}`
  return `<div class="chart" role="img" aria-label="${escape(description)}">
${rows.join("\n")}
<div class="axis">${ticks.join("")}</div>
</div>
<ul class="legend"><li><span class="work"></span>working</li><li><span class="gap"></span>paused for 1 s or more (a processor or worker: 3 s)</li>
<li><span class="outage"></span>region down</li><li><span class="recovery"></span>recovering</li></ul>`
}

/** Returns the distance between ticks: 1, 2 or 5 seconds times a power of ten. */
const tickStepOf = (lengthMs: number): number => {
  for (let power = 1_000; ; power *= 10) {
    for (const factor of [1, 2, 5]) if (lengthMs / (power * factor) <= TICKS_MAX) return power * factor
  }
}

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;"
}

/** Escapes text for use in element content or in a quoted attribute. */
const escape = (text: string): string => text.replace(/[&<>"']/g, (character) => ENTITIES[character]!)

/** Builds a table from plain-text cells. `numbers` lists the indexes of the right-aligned columns. */
const tableOf = (columns: Lines, rows: Rows, numbers: ReadonlyArray<number> = []): string => {
  const classOf = (index: number): string => (numbers.includes(index) ? ' class="number"' : "")
  const rowOf = (cells: Rows[number], tag: "th" | "td"): string =>
    `<tr>${cells.map((cell, index) => `<${tag}${classOf(index)}>${escape(String(cell))}</${tag}>`).join("")}</tr>`
  const body = rows.map((row) => rowOf(row, "td")).join("\n")
  return `<table><thead>${rowOf(columns, "th")}</thead><tbody>\n${body}\n</tbody></table>`
}

/** The report's style sheet. It follows the reader's light or dark preference, and is always light in print. */
const PAGE_STYLE = `
:root { --text: #1c2430; --soft: #5c6775; --line: #d9dee5; --page: #fff; --panel: #f5f7f9; --good: #1a7f4b; --bad: #c0362c;
  --work: #6fb58c; --gap: #c0362c; --outage: #e9b44c50; --recovery: #6b8fd630; }
@media (prefers-color-scheme: dark) { :root { --text: #e4e8ee; --soft: #9aa5b3; --line: #343c47; --page: #14181e; --panel: #1d232b;
  --good: #4cc088; --bad: #f0786d; --work: #3f7d5b; --gap: #e06257; --outage: #e9b44c40; --recovery: #6b8fd630; } }
@media print { :root { --text: #000; --soft: #444; --line: #bbb; --page: #fff; --panel: #fff; --good: #14653b; --bad: #a52a21;
  --work: #6fb58c; --gap: #c0362c; --outage: #e9b44c50; --recovery: #6b8fd630; } }
* { box-sizing: border-box; }
html { background: var(--page); color: var(--text); font: 15px/1.5 system-ui, sans-serif; }
body { max-width: 1000px; margin: 0 auto; padding: 32px 20px; print-color-adjust: exact; -webkit-print-color-adjust: exact; }
h1 { font-size: 27px; line-height: 1.25; margin: 0 0 6px; overflow-wrap: anywhere; }
h2 { font-size: 17px; margin: 34px 0 10px; }
header p { color: var(--soft); margin: 0 0 6px; }
.verdict { margin: 20px 0; padding: 12px 16px; border-left: 5px solid var(--good); background: var(--panel); }
.verdict strong { color: var(--good); margin-right: 8px; }
.verdict.failed { border-color: var(--bad); }
.verdict.failed strong { color: var(--bad); }
.figures { display: grid; grid-template-columns: repeat(auto-fit, minmax(140px, 1fr)); gap: 10px; margin: 0; }
.figures div { border: 1px solid var(--line); border-radius: 6px; padding: 10px 14px; }
.figures dt { color: var(--soft); font-size: 13px; }
.figures dd { margin: 0; font-size: 22px; font-weight: 600; font-variant-numeric: tabular-nums; }
.figures .bad dd { color: var(--bad); }
table { border-collapse: collapse; width: 100%; font-size: 14px; }
th, td { text-align: left; vertical-align: top; padding: 5px 12px 5px 0; border-bottom: 1px solid var(--line); overflow-wrap: anywhere; }
th { color: var(--soft); font-weight: 500; }
.number { text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; padding-right: 20px; }
ul { margin: 0; padding-left: 18px; }
.pair { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(300px, 100%), 1fr)); gap: 0 36px; }
.chart { display: grid; grid-template-columns: fit-content(30%) minmax(0, 1fr); column-gap: 12px; padding-right: 16px; font-size: 13px; }
.chart .label { align-self: center; text-align: right; overflow-wrap: anywhere; }
.track, .axis { position: relative; min-height: 28px; }
.track span { position: absolute; inset-block: 0; }
.track .work, .track .gap { top: calc(50% - 8px); height: 16px; }
.track .work { inset-inline: 0; border-radius: 2px; }
.track .gap { container-type: inline-size; min-width: 2px; color: #fff; font-size: 11px; line-height: 16px; text-align: center; white-space: nowrap; }
@container (max-width: 32px) { .gap b { display: none; } }
.axis { grid-column: -2; }
.tick { position: absolute; top: 4px; transform: translateX(-50%); color: var(--soft); white-space: nowrap; }
.work { background: var(--work); }
.gap { background: var(--gap); }
.outage { background: var(--outage); }
.recovery { background: var(--recovery); }
.legend { display: flex; flex-wrap: wrap; gap: 2px 18px; margin: 4px 0 18px; padding: 0; list-style: none; color: var(--soft); font-size: 13px; }
.legend span { display: inline-block; width: 14px; height: 10px; margin-right: 6px; }
.timeline td:nth-child(2) { white-space: nowrap; }
@media screen and (max-width: 640px) {
  body { padding: 20px 16px; }
  h1 { font-size: 22px; }
  .chart { grid-template-columns: minmax(0, 1fr); }
  .chart .label { margin-top: 4px; text-align: left; }
  .number { padding-right: 8px; }
  th { overflow-wrap: normal; }
  th.number { white-space: normal; }
  .clients :is(th, td):last-child, .timeline thead { display: none; }
  .timeline tr { display: grid; grid-template-columns: 4.5em minmax(0, 1fr); padding: 5px 0; border-bottom: 1px solid var(--line); }
  .timeline td { padding-block: 0; border: 0; }
  .timeline td:nth-child(2) { color: var(--soft); white-space: normal; }
  .timeline td:nth-child(3) { grid-column: 2; }
}
@media print { html { font-size: 12px; } body { padding: 0; max-width: none; } .figures { grid-template-columns: repeat(6, 1fr); }
  .figures dd { font-size: 17px; } h2 { font-size: 15px; margin-top: 24px; } table { font-size: 12px; }
  h2 { break-after: avoid; } tr, .chart, .figures, .pair > div { break-inside: avoid; } }
`
