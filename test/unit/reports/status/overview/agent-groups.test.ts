/** Tests that the status shows agent groups, and that its verdicts on production do not depend on them. */
import { assert, describe, it } from "vitest"
import { type AgentResponse } from "#reports/status/overview/assemble.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import { away, EAST, problemsOf, REGIONS, report, statusOf, WEST } from "./reported-cluster.ts"

describe("the status of a cluster with an agent group", () => {
  const GONE = { kind: "gone", forMs: 12_000 } as const
  const analyst = (
    region: string,
    response: AgentResponse = { kind: "report", report: report() },
    isReadOnly = true
  ) => ({
    name: `${region}-analytics`,
    region,
    zone: `${region}a`,
    host: "10.0.0.2",
    port: 9092,
    roles: ["serve"],
    agentGroup: { name: "analytics", isReadOnly },
    response
  })

  it("lists the agent group apart from the regions, and counts it in the totals", () => {
    const busy = report({ recordsReadPerSecond: 900, bytesReadPerSecond: 2_048 })
    const status = statusOf({}, {}, [analyst(EAST, { kind: "report", report: busy }), analyst(WEST)])
    assert.deepStrictEqual([status.state, status.roles!.state], ["healthy", "unused"])
    assert.deepStrictEqual(status.regions, statusOf().regions)
    assert.deepStrictEqual([status.connections, status.traffic.bytesReadPerSecond], [10, 2_048])
    assert.match(statusText(status), /^analytics \(read-only\) +2 +4 +- +900\/s, 2 KiB\/s +us-east-1, us-west-2$/m)
    assert.notInclude(statusText(statusOf()), "agent group")
  })

  it("does not count on the agent group for a region that has lost its production agents", () => {
    const [without, status] = [[], [analyst(WEST)]].map((grouped) => statusOf({ [WEST]: GONE }, {}, grouped))
    assert.deepStrictEqual([status!.problems, status!.ifRegionLost], [without!.problems, without!.ifRegionLost])
  })

  it("does not take a bucket for down because the agent group cannot write to it", () => {
    const cutOff = { kind: "report", report: report({ buckets: away(WEST) }) } as const
    const status = statusOf(
      {},
      {},
      REGIONS.map((region) => analyst(region, cutOff))
    )
    assert.deepStrictEqual(status.buckets, statusOf().buckets)
    assert.include(problemsOf(status), `bucket ${WEST} does not accept writes from ${EAST}-analytics`)
  })

  it("reports a silent agent, and forgets the agent group when its last agent has left", () => {
    const silent = statusOf({}, {}, [analyst(EAST, { kind: "silent", why: "timed out", forMs: 1_000 })])
    assert.deepStrictEqual(problemsOf(silent), [`agent ${EAST}-analytics does not respond`])
    assert.deepStrictEqual(statusOf({}, {}, [analyst(EAST, GONE)]), statusOf())
  })

  it("does not call the agent group read-only while one of its agents accepts writes", () => {
    const status = statusOf({}, {}, [analyst(EAST), analyst(WEST, undefined, false)])
    assert.isFalse(status.agentGroups![0]!.isReadOnly)
    assert.deepStrictEqual(problemsOf(status), ["note only some agents of agent group analytics are read-only"])
  })
})
