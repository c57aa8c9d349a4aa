/** The page's headline says no more than the reports prove, and agrees with the panels below it. */
import { assert, describe, it } from "vitest"
import { forecastOf } from "#reports/status/overview/forecast-words.ts"
import { regionCondition } from "#reports/status/page/conditions.ts"
import { headlineOf } from "#reports/status/page/headline.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import {
  acting,
  away,
  EAST,
  EUROPE,
  logWith,
  problemsOf,
  report,
  reporting,
  statusOf,
  WEST
} from "./reported-cluster.ts"

describe("an agent that gets no report from the other two regions", () => {
  const seenFromEast = (silence) => {
    const response = { kind: "silent", why: "no response within 900 ms", ...silence }
    const answers = { [EAST]: reporting(report()), [WEST]: response, [EUROPE]: response }
    return statusOf(answers, { holder: { name: `${WEST}-1`, region: WEST } })
  }

  it("says that they are not responding, and neither that writes have stopped nor that they continue", () => {
    const status = seenFromEast({ forMs: 8_000 })
    assert.include(headlineOf(status), {
      tone: "warning",
      problem: `${WEST} and ${EUROPE} are not responding.`,
      title: ""
    })
    assert.deepEqual(problemsOf(status), [`agent ${WEST}-1 does not respond`, `agent ${EUROPE}-1 does not respond`])
    assert.strictEqual(status.state, "degraded")
    assert.include(regionCondition(status.regions[1], status), { text: "not responding, bucket in use" })
    assert.notMatch(statusText(status), /already down|no live agent/)
  })

  it.each([{ forMs: 15_000 }, { forMs: 3_000, hasExited: true }])("reports an outage after %j", (silence) => {
    const status = seenFromEast(silence)
    assert.include(headlineOf(status), { problem: "Producers cannot write.", lead: "The log has no sequencer." })
    assert.includeMembers(problemsOf(status), [
      `region ${WEST} has no live agent`,
      `region ${EUROPE} has no live agent`
    ])
  })
})

const withTopic = (placement: string, changes = {}) =>
  logWith({ topics: [{ name: "patients", partitions: 1, records: 1, placement }], ...changes })

it("a drain warns of the region's pinned topics, as the command does", () => {
  const statusAfter = (region: string) =>
    statusOf({}, { log: withTopic(`local:${WEST}`, { drained: new Set([region]) }) })
  for (const text of [headlineOf(statusAfter(WEST)).lead, statusText(statusAfter(WEST))])
    assert.match(text, /keep serving the topics that are pinned to it: patients\. .* while the agents are stopped/)
  assert.notInclude(statusText(statusAfter(EAST)), "pinned to it")
})

it("the forecast says that writes would stop only for the regions whose panel says so", () => {
  const buckets = away(WEST)
  const answers = { [EAST]: reporting(acting({ buckets })), [WEST]: reporting(report({ buckets })) }
  const status = statusOf(answers)
  const reads = { extent: "some", why: "up to 5 segments are unreachable" }
  const ifRegionLost = status.ifRegionLost.with(1, { ...status.ifRegionLost[1], reads })
  const verdicts = ifRegionLost.map((loss) => forecastOf(loss).clauses[0].split(":")[0])
  assert.deepEqual(verdicts, ["writes stop", "writes continue", "writes stop"])
  assert.strictEqual(
    headlineOf({ ...status, ifRegionLost }).lead,
    `Losing ${EAST} or ${EUROPE} now would stop writes. Losing ${WEST} now would leave some records unreadable.`
  )
})
