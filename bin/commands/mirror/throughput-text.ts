/** Formats the forecast of the producers' throughput, for `mirror plan` and the dry runs of `promote` and `apply` [pure]. */
import { countText, plural } from "#core/model/text/formatting.ts"
import { libraryText } from "#reports/clients/client-list.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { namesText } from "#replication/mirror/mirrored-topic.ts"
import {
  type ProducerForecast,
  type ThroughputForecast,
  type UsedLatency,
  type Verdict
} from "#replication/mirror/throughput/forecast-document.ts"
import { type Lines, listed } from "../shared/output.ts"
import { type Detail, shortened } from "./text.ts"

const HEADING = "throughput after the promotion"

/** Returns the paragraphs of the forecast. */
export const throughputParagraphs = (
  forecast: ThroughputForecast | undefined,
  detail: Detail
): ReadonlyArray<Lines> => {
  if (forecast === undefined) return []
  const { producers, verdicts, latencies, gaps } = forecast
  if (producers.total === 0) return [listed(`${HEADING} is unknown`, gaps)]
  const section = (heading: string, verdict: Verdict): Lines => {
    const some = producers.shown.filter((each) => each.verdict === verdict)
    const names = shortened(some.map(producerText), detail)
    // The last line of a shortened list counts the rest.
    const namedCount = detail.verbose ? some.length : mirrorLimits.mirrorNamesShown
    const lines = names.flatMap((line, index) => [line, ...(index < namedCount ? adviceLines(some[index]!) : [])])
    return listed(heading, lines)
  }
  const counts = `${verdicts["falls-behind"]} will fall behind, ${verdicts.unknown} unknown, ${verdicts["keeps-up"]} within the limits of their settings`
  return [
    [
      `${HEADING}: of ${plural(producers.total, "producer")}, ${counts}`,
      ...Array.from(Map.groupBy(latencies, latencyHeading), ([heading, some]) => {
        return `  ${heading}: ${some.map(({ region, lowMs, highMs }) => `${region} ${lowMs} to ${highMs} ms`).join(", ")}`
      }),
      "  assumed: no producer has lowered the defaults of its library, or waits for responses without showing it",
      ...(producers.total > producers.shown.length ? [`  only ${producers.shown.length} are listed: use --topic`] : []),
      ...gaps.map((gap) => `  incomplete: ${gap}`)
    ],
    section("producers that will fall behind", "falls-behind"),
    section("producers that may fall behind (unknown)", "unknown"),
    detail.verbose ? section("producers within the limits of their settings", "keeps-up") : []
  ]
}

const adviceLines = ({ verdict, limit }: ProducerForecast): Lines =>
  limit === null ? [] : [`    ${limit.why}`, `    ${verdict === "unknown" ? "to be safe" : "fix"}: ${limit.advice}`]

const latencyHeading = ({ path, isMeasured }: UsedLatency): string =>
  `${isMeasured ? "measured" : "assumed"} latency of ${path === "inline" ? "inline writes" : `segments (${path})`}`

const producerText = (producer: ProducerForecast): string => {
  const { topics, recordsPerSecond, reachableRecordsPerSecond } = producer
  const { low, high } = reachableRecordsPerSecond
  const reachable = high === null ? `at least ${countText(low)}` : `${countText(low)} to ${countText(high)}`
  return `${nameOf(producer)} writes ${countText(recordsPerSecond)} records/s to ${namesText(topics)}, and can reach ${reachable}`
}

const nameOf = ({ client, producerId }: ProducerForecast): string => {
  if (client !== null) return `${client.clientId || "(no client id)"} (${libraryText(client)}, ${client.host})`
  return producerId < 0
    ? "a producer without idempotence, or several, at the source"
    : `producer id ${producerId} at the source`
}
