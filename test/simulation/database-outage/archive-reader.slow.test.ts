/**
 * Goal: an agent that starts during a database outage serves reads from the archive, accepts no writes, and becomes a
 * normal agent afterwards. It keeps its port closed whenever the archive may be outdated.
 * Method: a simulated cluster with old records, in which the agent of the last region is restarted.
 */
import { assert, it } from "@effect/vitest"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { claimKeyOf, prefixOf } from "#replication/archive/layout.ts"
import { type AgentParts } from "../../../bin/agent/composition.ts"
import { EARLIEST, LATEST, OldRecords, timestampAt } from "./old-records.ts"
import { TOPIC } from "./scripted-cluster.ts"
import { StartingAgent } from "./starting-agent.ts"

const START_MS = 20_000

const brokerIdsOf = (records: OldRecords, name = TOPIC) => {
  const { brokers, topics } = records.request(Metadata, 9, { topics: [{ name }], allowAutoTopicCreation: true })
  const { errorCode, partitions } = topics[0]!
  return { error: errorName(errorCode), leader: partitions[0]?.leaderId, all: brokers.map(({ nodeId }) => nodeId) }
}

/** Returns a cluster in an outage, with a function that restarts its last agent. */
const inOutage = () => {
  const records = new OldRecords()
  const { script } = records
  records.write(2)
  const { leader } = brokerIdsOf(records)
  const endOutage = script.faults.begin({ kind: "database-away", manner: "refuse" })
  script.run(10_000)
  const restart = (changes?: (parts: AgentParts) => AgentParts): StartingAgent => {
    const agent = new StartingAgent(script, script.cluster.agents[2]!, changes)
    script.run(START_MS)
    return agent
  }
  return { records, script, leader, endOutage, restart }
}

it("the only agent starts during an outage, serves all records, and accepts writes afterwards", () => {
  const { records, script, leader, endOutage, restart } = inOutage()
  for (const host of script.cluster.agents) host.kill("reset")
  const written: Array<string> = []
  for (const bucket of script.cluster.buckets)
    bucket.watcher = {
      ...bucket.watcher,
      putting: (key) => written.push(key),
      deleting: ({ keys }) => written.push(...keys)
    }
  const agent = restart()
  assert.match(agent.describe(), /^the agent serves reads from the archive/)
  assert.isTrue(records.connect())
  assert.deepEqual(brokerIdsOf(records), { error: "NONE", leader, all: [leader!] })
  records.checkAllReadable()
  assert.deepEqual([records.listOffset(EARLIEST), records.listOffset(timestampAt(2))], [0, 2])

  const errors = {
    latest: records.listOffset(LATEST),
    aheadOfArchive: records.fetch(records.endOffset + 1).error,
    fetchOfUnknownTopic: records.fetch(0, 0, "unknown").error,
    unknownTopic: brokerIdsOf(records, "unknown").error,
    produce: records.produce(),
    producerId: errorName(
      records.request(InitProducerId, 4, { transactionalId: null, transactionTimeoutMs: 0 }).errorCode
    ),
    deletion: errorName(
      records.request(DeleteTopics, 4, { topicNames: [TOPIC], timeoutMs: 1_000 }).responses[0]!.errorCode
    ),
    heartbeat: errorName(
      records.request(Heartbeat, 2, { groupId: "group", generationId: 1, memberId: "member" }).errorCode
    )
  }
  assert.deepEqual(errors, {
    latest: "LEADER_NOT_AVAILABLE",
    aheadOfArchive: "NOT_LEADER_OR_FOLLOWER",
    fetchOfUnknownTopic: "NOT_LEADER_OR_FOLLOWER",
    unknownTopic: "LEADER_NOT_AVAILABLE",
    produce: "NOT_ENOUGH_REPLICAS",
    producerId: "COORDINATOR_LOAD_IN_PROGRESS",
    deletion: "REQUEST_TIMED_OUT",
    heartbeat: "COORDINATOR_NOT_AVAILABLE"
  })
  script.run(60_000)
  assert.deepEqual(written, [])

  endOutage()
  script.run(15_000)
  assert.strictEqual(agent.describe(), "no reader")
  assert.isTrue(records.connect())
  assert.strictEqual(brokerIdsOf(records).leader, leader)
  assert.strictEqual(records.produce(), "NONE")
  assert.strictEqual(records.listOffset(LATEST), records.endOffset + 1)
})

it("an agent with a new name uses a broker id that the database never assigns", () => {
  const { records, restart } = inOutage()
  restart((parts) => ({ ...parts, agent: { ...parts.agent, name: "new" } }))
  assert.isTrue(records.connect())
  assert.isAtLeast(brokerIdsOf(records).leader!, 500_000_000)
  assert.strictEqual(records.fetch(0).error, "NONE")
})

it("a reader that enforces ACLs closes its port when it is cut off from the other regions' buckets", () => {
  const { records, script, restart } = inOutage()
  restart(({ file, ...parts }) => {
    const settings = { ...file.topology.settings, aclMode: "enforce" } as const
    return { ...parts, file: { ...file, topology: { ...file.topology, settings } } }
  })
  script.faults.begin({ kind: "isolate", region: script.cluster.agents[2]!.region })
  script.run(30_000)
  assert.isTrue(records.connect())
  script.run(35_000)
  assert.isFalse(records.connect())
})

it("an agent that alone lacks the database closes its port while the other agents write", () => {
  const { records, script, endOutage, restart } = inOutage()
  const agent = restart()
  assert.isTrue(records.connect())
  script.faults.begin({ kind: "database-fault", fault: "refused", chance: 1, caller: agent.process.name })
  endOutage()
  script.run(5_000)
  for (let second = 0; second < 40; second++) {
    records.append()
    script.run(1_000)
    if (second > 12) assert.isFalse(records.connect())
  }
  assert.match(agent.describe(), /once no agent has written/)
  script.faults.begin({ kind: "database-away", manner: "refuse" })
  script.run(10_000 + START_MS)
  assert.isTrue(records.connect())
  records.checkAllReadable()
})

it("an agent does not serve an archive with a gap, or one that a recovery is replacing", () => {
  const { records, script, restart } = inOutage()
  const { buckets, agents } = script.cluster
  for (const host of agents) host.kill("reset")
  const key = buckets[0]!.keys(prefixOf(1, "log")).at(-1)!
  const bytes = buckets[0]!.stored(key)!
  for (const bucket of buckets) bucket.plant(key, Buffer.from("damaged"))
  const agent = restart()
  assert.match(agent.describe(), /cannot serve reads from the archive: no available bucket has a valid copy/)
  assert.isFalse(records.connect())

  buckets[1]!.plant(key, bytes)
  script.run(START_MS)
  assert.isTrue(records.connect())

  for (const bucket of buckets) bucket.plant(claimKeyOf(2), Buffer.alloc(32))
  script.run(START_MS)
  assert.match(agent.describe(), /timeline 2 has replaced timeline 1/)
  assert.isFalse(records.connect())
})

it("an agent stops serving an archive that has been deleted", () => {
  const { records, script, restart } = inOutage()
  restart()
  assert.isTrue(records.connect())
  for (const bucket of script.cluster.buckets) for (const key of bucket.keys(prefixOf(1, "bases"))) bucket.lose(key)
  script.run(START_MS)
  assert.isFalse(records.connect())
})

const withTopology =
  (change: (topology: Topology) => Partial<Topology>) =>
  ({ file, ...parts }: AgentParts): AgentParts => ({
    ...parts,
    file: { ...file, topology: { ...file.topology, ...change(file.topology) } }
  })

const withOneBucketAndAcls = withTopology(({ settings, bucketSets }) => {
  const quorum = bucketSets.get(QUORUM_SET)!
  return {
    settings: { ...settings, aclMode: "enforce" },
    bucketSets: new Map([[QUORUM_SET, { ...quorum, buckets: quorum.buckets.slice(0, 1), writes: 1 }]])
  }
})

it.each([
  ["lacks the role serve", (parts: AgentParts): AgentParts => ({ ...parts, roles: ["background"] }), /no reader/],
  ["enforces ACLs with one bucket and no peer secret", withOneBucketAndAcls, /no secret protects it/]
])("an agent that %s keeps its port closed", (_, changes, reason) => {
  const { records, restart } = inOutage()
  assert.match(restart(changes).describe(), reason)
  assert.isFalse(records.connect())
})
