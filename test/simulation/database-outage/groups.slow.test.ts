/**
 * Goal: stable groups keep their partitions while no agent can commit, and only then.
 * Method: members of both protocols run against six simulated agents, through outages of three session timeouts.
 * checkers/memberships.ts checks every accepted heartbeat against the log.
 */
import { assert, it } from "@effect/vitest"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Fault } from "../faults/fault.ts"
import { NO_COMMITS, ScriptedCluster, SESSION_MS, TOPIC } from "./scripted-cluster.ts"
import { SteadyMember } from "./steady-member.ts"

const [HOME, SECOND, THIRD] = REGIONS
const OUTAGE_MS = 3 * SESSION_MS
const REFUSES: Fault = { kind: "database-away", manner: "refuse" }
const HANGS: Fault = { kind: "database-away", manner: "hang" }

const startGroups = (regions: ReadonlyArray<string>) => {
  const script = new ScriptedCluster(1)
  const members = regions.flatMap((region) => [
    new SteadyMember(script, region, "classic"),
    new SteadyMember(script, region, "consumer")
  ])
  script.run(12_000)
  return { script, members }
}

const killSequencer = ({ cluster }: ScriptedCluster) =>
  cluster.agents.find(({ running }) => running.sequencer.isActing()).kill("reset")

it.for([
  { when: "the database refuses connections", fault: REFUSES, regions: REGIONS },
  { when: "the database serves reads but commits nothing", fault: NO_COMMITS, regions: REGIONS },
  { when: "the members' coordinator dies with the database", fault: HANGS, regions: REGIONS, also: killSequencer },
  {
    when: "the region of the coordinator and the primary is lost",
    fault: HANGS,
    regions: [SECOND, THIRD],
    also: ({ cluster }) => cluster.loseRegion(HOME, "hang")
  }
])("groups keep their partitions, and commit soon after the outage, when $when", ({ fault, regions, also }) => {
  const { script, members } = startGroups(regions)
  const [startedAtMs, changes] = [script.world.nowMs, script.groupChanges]
  const end = script.faults.begin(fault)
  also?.(script)
  script.run(OUTAGE_MS)
  for (const member of members) assert.isBelow(member.committedAtMs, startedAtMs + 1_000)
  end()
  script.run(SESSION_MS)
  for (const member of members) assert.isAbove(member.committedAtMs, startedAtMs + OUTAGE_MS)
  script.run(SESSION_MS)
  for (const member of members) assert.isBelow(member.longestGapMs(startedAtMs), 6_000)
  assert.strictEqual(script.groupChanges, changes)
})

it.for([HOME, THIRD])("the agents of %s stop accepting heartbeats when only their region is cut off", (region) => {
  const { script, members } = startGroups([region, SECOND])
  const changes = script.groupChanges
  script.faults.begin({ kind: "isolate", region })
  script.run(OUTAGE_MS + SESSION_MS)
  assert.isAbove(script.groupChanges, changes)
  for (const member of members.slice(2)) assert.isAbove(member.committedAtMs, script.world.nowMs - 2_000)
})

it("agents that have missed a rebalance accept no heartbeats in a later outage", () => {
  const { script, members } = startGroups([THIRD, SECOND])
  const heal = script.faults.begin({ kind: "isolate", region: THIRD })
  script.run(OUTAGE_MS)
  const startedAtMs = script.world.nowMs
  script.faults.begin(REFUSES)
  killSequencer(script)
  script.run(SESSION_MS)
  heal()
  script.run(2 * SESSION_MS)
  for (const member of members.slice(0, 2)) assert.isBelow(member.heartbeatsAtMs.at(-1), startedAtMs)
  for (const member of members.slice(2)) assert.isBelow(member.longestGapMs(startedAtMs), 6_000)
})

it("an agent that restarts during an outage is not listed until its port is open", () => {
  const script = new ScriptedCluster(1)
  const client = script.client(SECOND)
  const restarted = script.cluster.agents.findLast(({ region }) => region === SECOND)
  const listed = () =>
    script
      .complete(client.process, client.ask(Metadata, 4, { topics: [{ name: TOPIC }] }))
      .answer.brokers.map(({ host }) => host)
  const end = script.faults.begin(REFUSES)
  script.run(5_000)
  assert.include(listed(), restarted.name)
  const start = restarted.kill("reset")
  script.run(1_000)
  start()
  assert.notInclude(listed(), restarted.name)
  end()
  script.run(SESSION_MS)
  assert.include(listed(), restarted.name)
})
