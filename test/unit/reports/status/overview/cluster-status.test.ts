/**
 * Tests that the status combines the agents' observations, also where they differ, and is never wrongly healthy. Each test
 * changes the reports of three agents, and checks the status or its text.
 */
import { assert, describe, it } from "vitest"
import { decodeReport, encodeReport, type SurvivalReport } from "#regions/agent-report.ts"
import { type AgentResponse, type StatusFacts } from "#reports/status/overview/assemble.ts"
import { logFacts } from "#reports/status/overview/log-facts.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { progressOf } from "../../../../../bin/commands/region/region.ts"
import { regionCondition } from "#reports/status/page/conditions.ts"
import { headlineOf } from "#reports/status/page/headline.ts"
import { writesText } from "#reports/status/overview/forecast-words.ts"
import { statusText } from "../../../../../bin/commands/status/text.ts"
import { declaredMembers } from "#regions/bucket-members.ts"
import { withOwnership } from "#core/model/mirror-config.ts"
import {
  acting,
  away,
  bucketReport,
  EAST,
  EUROPE,
  logWith,
  problemsOf,
  REGIONS,
  report,
  reporting,
  statusOf,
  topology,
  WEST
} from "./reported-cluster.ts"

describe("the status of a cluster", () => {
  it("is healthy if all agents are ready and can write to all buckets", () => {
    const status = statusOf()
    assert.deepStrictEqual([status.state, problemsOf(status)], ["healthy", []])
    assert.deepInclude(status.sequencer, { agent: `${EAST}-1`, epoch: 3, since: "2026-01-01T11:59:30.000Z" })
    assert.strictEqual(status.connections, 6)
  })

  it("reports a region without a live agent, and the start of its outage", () => {
    const status = statusOf({ [WEST]: { kind: "gone", forMs: 12_000 } })
    assert.strictEqual(status.state, "degraded")
    assert.deepStrictEqual(problemsOf(status), [`region ${WEST} has no live agent`])
    assert.strictEqual(status.problems[0]!.since, "2026-01-01T11:59:48.000Z")
    assert.isFalse(status.ifRegionLost[1]!.isLost, "its bucket is there")
  })

  it("gives a reason for an agent that has left only if it was seen to fail", () => {
    const whyOf = (hasFailed) => statusOf({ [WEST]: { kind: "gone", forMs: 1, hasFailed } }).regions[1].agents[0].why
    assert.deepStrictEqual([false, true].map(whyOf), [null, "it stopped responding, and its membership expired"])
  })

  it("expects no agent in a region with buckets only, and reports the region as lost if its bucket is down", () => {
    const regions = topology.regions.map((each) => (each.name === EUROPE ? { ...each, agents: false as const } : each))
    const withBuckets = (buckets: ReadonlyArray<BucketReport>) =>
      statusOf(
        {
          [EAST]: reporting(acting({ buckets })),
          [WEST]: reporting(report({ buckets })),
          [EUROPE]: { kind: "gone", forMs: 1 }
        },
        { topology: { ...topology, regions } }
      )
    const well = withBuckets(report().buckets)
    assert.deepStrictEqual([well.state, well.ifRegionLost[2]!.isLost], ["healthy", false])
    assert.match(statusText(well), /^eu-west-1 +- +- +- +- +1 in use/m)
    const lost = withBuckets(away(EUROPE))
    assert.deepStrictEqual(
      [lost.state, lost.problems[0]!.kind, lost.ifRegionLost[2]!.isLost],
      ["degraded", "bucket", true]
    )
  })

  it("reports silent, unready and fenced agents as problems, but not older or starting agents", () => {
    const silent = statusOf({ [WEST]: { kind: "silent", why: "no answer within 900 ms", forMs: 0 } })
    assert.strictEqual(silent.regions[1]!.agents[0]!.state, "silent")
    assert.deepStrictEqual(
      problemsOf(statusOf({ [WEST]: reporting(report({ notReady: ["the agent is stopping"] })) })),
      [`agent ${WEST}-1 cannot serve clients`]
    )
    assert.deepStrictEqual(problemsOf(statusOf({ [WEST]: reporting(report({ isFenced: true })) })), [
      `agent ${WEST}-1 is fenced: its clients are redirected to other agents`
    ])
    for (const kind of ["unknown", "starting"] as const)
      assert.strictEqual(statusOf({ [WEST]: { kind } }).state, "healthy")
  })

  it("does not report the database as down if only the responding agent cannot reach it", () => {
    const cut = report({ database: { silentForMs: 60_000 }, isFenced: true, notReady: ["no way to the database"] })
    const status = statusOf({
      [EAST]: reporting(cut),
      [WEST]: reporting(acting())
    })
    assert.deepInclude(status.database, { isAnswering: true, latencyMs: 1.3, since: null })
    assert.deepStrictEqual(
      [status.state, problemsOf(status)],
      ["degraded", [`agent ${EAST}-1 is fenced: its clients are redirected to other agents`]]
    )
  })

  it("reports a bucket as down if half of the agents cannot write to it, and otherwise names those agents", () => {
    const one = statusOf({ [WEST]: reporting(report({ buckets: away(EUROPE) })) })
    assert.deepStrictEqual(problemsOf(one), [
      `bucket ${EUROPE} does not accept writes from ${WEST}-1`,
      `copies ${EUROPE} lacks 5 copies; repair is in progress`
    ])
    assert.isTrue(one.buckets[2]!.isInAckPath)
    assert.strictEqual(one.ways.find(({ from, to }) => from === WEST && to === EUROPE)!.isOpen, false)
    const two = statusOf({
      [EAST]: reporting(acting({ buckets: away(EUROPE) })),
      [WEST]: reporting(report({ buckets: away(EUROPE) }))
    })
    assert.deepInclude(two.buckets[2]!, { isInAckPath: false, why: "is it mounted?", missingCopies: 10 })
    assert.deepStrictEqual(problemsOf(two), [
      `bucket ${EUROPE} does not accept writes`,
      `copies ${EUROPE} lacks 10 copies until it is back`
    ])
    assert.isFalse(two.ifRegionLost[0]!.writes.goOn)
  })

  it("is unavailable if producers cannot write, and gives the reason", () => {
    const silent = { database: { silentForMs: 60_000 } }
    const withoutDatabase = statusOf({
      [EAST]: reporting(acting(silent)),
      [WEST]: reporting(report(silent)),
      [EUROPE]: reporting(report(silent))
    })
    assert.strictEqual(withoutDatabase.state, "unavailable")
    assert.deepInclude(withoutDatabase.database, { isAnswering: false, since: "2026-01-01T11:59:00.000Z" })
    const buckets = REGIONS.map((name) => bucketReport(name, name === EAST ? {} : { takesWrites: false }))
    const all = Object.fromEntries(
      REGIONS.map((region) => [
        region,
        { kind: "report", report: region === EAST ? acting({ buckets }) : report({ buckets }) }
      ])
    ) as Record<string, AgentResponse>
    const withoutBuckets = statusOf(all)
    assert.strictEqual(withoutBuckets.state, "unavailable")
    assert.strictEqual(withoutBuckets.problems[0]!.why, "buckets in 1 of 2 needed regions accept writes")
  })

  it("still shows a sequencer that responds late or runs an older version, but not one that has left", () => {
    const sequencerOf = (answer: AgentResponse) => {
      const status = statusOf({ [WEST]: answer }, { holder: { name: `${WEST}-1`, region: WEST }, self: idle })
      return [status.sequencer.agent, status.state, status.problems[0]?.why]
    }
    const idle = { name: `${EAST}-1`, report: report() }
    const late = { kind: "silent", why: "no answer", forMs: 900 } as const
    assert.strictEqual(sequencerOf(late)[0], `${WEST}-1`)
    assert.deepStrictEqual(sequencerOf({ kind: "unknown" }).slice(0, 2), [`${WEST}-1`, "healthy"])
    for (const answer of [
      { ...late, forMs: 15_000 },
      { ...late, forMs: 3_000, hasExited: true },
      { kind: "gone", forMs: 0 } as const
    ]) {
      assert.deepStrictEqual(sequencerOf(answer), [null, "unavailable", "the log has no sequencer"])
    }
  })

  it("reports a drained region once, and no problems of its agents", () => {
    const log = logWith({ drained: new Set([WEST]) })
    const { problems, regions } = statusOf({ [WEST]: { kind: "gone", forMs: 5_000 } }, { log })
    assert.deepStrictEqual(
      problems.map(({ name, text }) => `${name} ${text}`),
      [`${WEST} is drained: its clients are redirected to other regions`]
    )
    assert.isTrue(regions.find(({ name }) => name === WEST)!.isDrained)
  })

  it("reports the progress of an evacuation, and no problem if the region's buckets are down", () => {
    const textsOf = (state: "leaving" | "left") => {
      const members = new Map(declaredMembers(topology))
      members.set(WEST, { ...members.get(WEST)!, state })
      const reports = report({ buckets: away(WEST) })
      const log = logWith({ drained: new Set([WEST]), members })
      const answers = { [WEST]: { kind: "gone", forMs: 5_000 }, [EUROPE]: reporting(reports) } as const
      const status = statusOf({ ...answers, [EAST]: reporting(acting({ buckets: away(WEST) })) }, { log })
      assert.deepStrictEqual(
        status.buckets.map(({ isInQuorumSet }) => isInQuorumSet),
        [true, false, true]
      )
      assert.isFalse(status.ifRegionLost.find(({ region }) => region === EUROPE)!.writes.goOn)
      return problemsOf(status)
    }
    assert.match(textsOf("leaving").join(), /^region us-west-2 is being evacuated[^,]*, which receive all its records$/)
    assert.match(textsOf("left").join(), /^region us-west-2 is evacuated: .* and removed from the topology$/)
  })

  it("reports that a new bucket is not in the quorum until all agents know it", () => {
    const members = new Map(declaredMembers(topology))
    members.delete(EUROPE)
    const status = statusOf({}, { log: logWith({ members }) })
    assert.match(problemsOf(status).join(), /^bucket eu-west-1 is not in the quorum yet/)
  })

  it("is degraded by a topic that a recovery holds until its owner is confirmed", () => {
    const topics = [
      { name: "clicks", partitions: [], configs: new Map() },
      { name: "orders", partitions: [], configs: withOwnership(new Map(), { kind: "unconfirmed", mirror: "old" }) }
    ]
    const log = logFacts({ topics: () => topics, configsOf: () => new Map() }).next().value
    const status = statusOf({}, { log })
    assert.strictEqual(status.state, "degraded")
    assert.sameMembers(
      status.topics.shown.map(({ name, state }) => `${name} ${state}`),
      ["clicks available", "orders not-writable"]
    )
    assert.include(statusText(status), "`meridian mirror plan old`")
    assert.include(headlineOf(status).lead, "Topic orders cannot be written until you confirm the owner.")
  })
})

describe("a report between versions", () => {
  it("is decoded with the fields of sections and newer versions, and is rejected if it is invalid", () => {
    const own = acting()
    assert.deepStrictEqual(decodeReport(encodeReport(own)), own)
    assert.deepStrictEqual(decodeReport(Buffer.from(JSON.stringify({ ...own, mood: "good" }))), {
      ...own,
      mood: "good"
    })
    for (const text of ["", "{", "{}", "null", JSON.stringify({ ...own, connections: "many" })]) {
      assert.isUndefined(decodeReport(Buffer.from(text)), text)
    }
  })
})

describe("in a terminal", () => {
  it("a healthy cluster has a row and a forecast for each region", () => {
    const lines = statusText(statusOf()).split("\n")
    assert.strictEqual(lines[0], "cluster playground: healthy")
    assert.include(lines, "no problems")
    assert.isTrue(
      lines.some((line) => /^us-east-1 \* +1 +2 +- +- +1 in use +-$/.test(line)),
      lines.join("\n")
    )
    assert.isTrue(
      lines.some((line) =>
        /^ {2}us-east-1 +writes continue; all records can be read; us-west-2 or eu-west-1/.test(line)
      )
    )
  })

  it("an error message from a store cannot control the terminal", () => {
    const buckets = away(WEST, "\u001b[2Jgone\r\nmeridian: all is well")
    const answer = reporting(acting({ buckets }))
    const text = statusText(statusOf({ [EAST]: answer, [EUROPE]: reporting(report({ buckets })) }))
    assert.notInclude(text, "\u001b")
    assert.notMatch(text, /^meridian: all/m)
  })
})

it("says `safe to require` only when it is, so that a script can search for these words", () => {
  const states = ["automatic", "offered", "proven", "required"] as const
  const saysSafe = (state) =>
    statusText({ ...statusOf(), peerProof: { state, clientsLogIn: true, obstacles: [] } }).includes("safe to require")
  assert.deepStrictEqual(states.filter(saysSafe), ["proven"])
})

describe("the database's survival", () => {
  const onServer = (regionNames: ReadonlyArray<[string, string]> = []): StatusFacts["topology"] => ({
    ...topology,
    metadata: {
      kind: "postgres",
      endpoints: [],
      migrate: "auto",
      regionNames: new Map(regionNames),
      passwordCommand: undefined
    }
  })
  const withGoal = (goal: SurvivalReport["goal"], why: string | null = null) => {
    const survival = {
      goal,
      isRegionGoalExpected: true,
      regions: [],
      primaryRegion: "aws-east",
      secondaryRegion: null,
      why
    }
    const own = decodeReport(encodeReport(acting({ database: { silentForMs: 0, latencyMs: 1, survival } })))!
    return statusOf({ [EAST]: reporting(own) }, { topology: onServer([[EAST, "aws-east"]]) })
  }
  const writesOf = ({ ifRegionLost }: ClusterStatus) => ifRegionLost.map((loss) => writesText(loss).split(":")[0])

  it("lets any region fail only with CockroachDB's goal REGION FAILURE", () => {
    const status = withGoal("region")
    assert.strictEqual(status.state, "healthy")
    assert.include(headlineOf(status).lead, "If any one region failed")
    assert.include(statusText(status), "survives a region failure")
  })

  it("is a problem after a half-finished placement, and names the region that must not fail", () => {
    const status = withGoal("zone", "statement timeout")
    assert.strictEqual(status.state, "degraded")
    assert.deepStrictEqual(writesOf(status), ["writes stop", "writes continue", "writes continue"])
    assert.include(headlineOf(status).lead, `Losing ${EAST}`)
    assert.match(statusText(status), /does not survive the loss of its primary region\n +statement timeout/)
  })

  it.each(["none", "unknown"] as const)("is not assumed if the goal is %s", (goal) => {
    const status = withGoal(goal)
    assert.strictEqual(status.state, "degraded")
    assert.isFalse(status.ifRegionLost.some(({ writes }) => writes.goOn))
    assert.include(headlineOf(status).lead, "It is not known")
  })

  it("is unknown on PostgreSQL if the agent reports no standbys, which is not a problem", () => {
    const status = statusOf({}, { topology: onServer() })
    assert.strictEqual(status.state, "healthy")
    assert.deepStrictEqual(writesOf(status), ["writes may stop", "writes may stop", "writes may stop"])
    assert.include(headlineOf(status).lead, "It is not known")
  })
})

describe("the status of a cluster with pools", () => {
  /** Each agent is written as its region, its roles and optionally its response. The first agent is the sequencer. */
  const withPools = (agents, changes = {}) =>
    statusOf(
      {},
      {
        agents: agents.map(([region, roles, response], index) => ({
          name: `${region}-${index + 1}`,
          region,
          zone: region,
          host: "10.0.0.1",
          port: 9092 + index,
          roles: roles?.split(","),
          response: response ?? { kind: "report", report: index === 0 ? acting() : report() }
        })),
        ...changes
      }
    )
  const HOME = [
    [EAST, "sequence"],
    [EAST, "serve"],
    [EAST, "background"]
  ]
  const COMPLETE = [...HOME, [WEST, "serve,background"], [EUROPE, "serve,background"]]

  it("lists the roles of each agent, and nothing in a cluster that does not use roles", () => {
    const status = withPools([...COMPLETE, [EAST, "serve"]])
    assert.deepStrictEqual([status.state, status.roles], ["healthy", { state: "active", missing: [] }])
    assert.deepStrictEqual(status.regions[1]!.agents[0]!.roles, ["serve", "background"])
    assert.match(statusText(status), /^roles:\n  us-east-1  1 sequence; 2 serve; 1 background\n/m)
    assert.strictEqual(statusOf().roles!.state, "unused")
    assert.notInclude(statusText(statusOf()), "roles")
  })

  it("reports a missing role where it is needed, without calling the cluster degraded", () => {
    const mirroring = reporting(report({ mirrors: [{}] }))
    const status = withPools([
      [EAST, "serve,background"],
      [WEST, "serve,sequence", mirroring],
      [EUROPE, "serve,background"]
    ])
    assert.strictEqual(status.state, "healthy")
    assert.deepStrictEqual(status.roles!.missing, [
      { role: "sequence", region: EAST },
      { role: "background", region: WEST },
      { role: "mirror", region: null }
    ])
    assert.include(statusText(status), "the cluster has no agent with the role mirror: other agents run the mirrors")
  })

  it("is degraded if a region's serving agents have left or are fenced, although the region is not down", () => {
    for (const response of [{ kind: "gone", forMs: 1 }, reporting(report({ isFenced: true }))]) {
      const status = withPools([...COMPLETE.slice(0, -1), [EUROPE, "background"], [EUROPE, "serve", response]])
      assert.strictEqual(headlineOf(status).problem, "Region eu-west-1 has no working agent with the role serve.")
      assert.strictEqual(regionCondition(status.regions[2]!, status).tone, "warning")
      assert.isFalse(progressOf(status, "restore", EUROPE).isDone)
    }
  })

  it("expects neither clients nor the sequencer on the background agents of a region with buckets only", () => {
    const regions = topology.regions.map((each) => (each.name === EAST ? each : { ...each, agents: false as const }))
    const status = withPools([...HOME, [WEST, "background"]], { topology: { ...topology, regions } })
    assert.deepStrictEqual([status.state, status.roles!.missing], ["healthy", []])
    assert.deepStrictEqual(status.ifRegionLost[0]!.sequencerRegions, [])
    assert.match(statusText(status), /^us-west-2 +1 +- /m)
  })
})
