/**
 * Goal: the status, readiness and fencing follow the writes of an idle cluster, even while all reads succeed.
 * Method: three simulated agents without clients, and faults that affect only writes.
 */
import { assert, it } from "@effect/vitest"
import { NO_COMMITS, ScriptedCluster } from "./scripted-cluster.ts"

const readStatus = (script: ScriptedCluster) => {
  const { process, running } = script.cluster.agents[1]
  return script.complete(process, running.status.cluster)
}
const notReady = ({ cluster }: ScriptedCluster) => cluster.agents.map(({ running }) => running.status.notReady().join())

it("a database that commits nothing makes the cluster unavailable, and all agents stay listed", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const end = script.faults.begin(NO_COMMITS)
  script.run(15_000)
  const { state, database } = readStatus(script)
  assert.deepEqual([state, database.isAnswering, database.isCommitting], ["unavailable", true, false])
  for (const reason of notReady(script)) assert.match(reason, /^the database responds, but has not completed a write/)
  for (const { running } of script.cluster.agents) assert.strictEqual(running.memberCount(), 3)
  end()
  script.run(15_000)
  assert.deepEqual(readStatus(script).problems, [])
})

it("an agent whose own database writes hang stays fenced until they complete", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const { name, running } = script.cluster.agents[2]
  const end = script.faults.begin({ ...NO_COMMITS, caller: name })
  script.run(6_000)
  script.run(20_000, () => !running.isFenced())
  assert.isTrue(running.isFenced())
  assert.strictEqual(readStatus(script).state, "degraded")
  end()
  script.run(20_000)
  assert.isFalse(running.isFenced())
})

it("buckets that serve reads while their PUTs hang make the cluster unavailable", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const ends = script.cluster.buckets
    .slice(1)
    .map(({ faults }) => faults.add({ kind: "hang-before", chance: 1, operations: ["put"] }))
  script.run(70_000)
  const { state, buckets } = readStatus(script)
  assert.deepEqual([state, ...buckets.map(({ isInAckPath }) => isInAckPath)], ["unavailable", true, false, false])
  for (const reason of notReady(script)) assert.include(reason, "does not accept writes")
  for (const end of ends) end()
  script.run(20_000)
  assert.deepEqual(notReady(script), ["", "", ""])
})

it("an agent that reaches the database a little later than the others after an outage is not fenced", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const { name, running } = script.cluster.agents[2]
  // Outages of these lengths end at about the time when an agent first asks the others whether they can work.
  for (const outageMs of [3_400, 3_600, 3_800, 4_000, 4_200]) {
    const refused = { ...NO_COMMITS, fault: "refused" }
    const [endForAll, endForAgent] = [script.faults.begin(refused), script.faults.begin({ ...refused, caller: name })]
    script.run(outageMs)
    endForAll()
    script.run(1_000)
    endForAgent()
    script.run(6_000, () => running.isFenced())
    assert.isFalse(running.isFenced(), `after an outage of ${outageMs} ms`)
  }
})

it("a clock that disagrees with the database's is a problem until it is corrected", () => {
  const script = new ScriptedCluster(1, [1, 1, 1])
  const end = script.faults.begin({ kind: "database-clock-wrong", byMs: 3_600_500 })
  script.run(35_000)
  const { state, problems } = readStatus(script)
  assert.deepEqual([state, problems.length], ["degraded", 3])
  for (const { text } of problems) assert.match(text, /^the clock of .+ behind the database's clock/)
  end()
  script.run(35_000)
  assert.deepEqual(readStatus(script).problems, [])
})
