/**
 * Goal: rights hold where an agent keeps something between requests: cached answers, fetch sessions, groups, denials.
 * Method: a cluster in one process, whose clients are known by their certificates.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { afterAll, beforeAll, onTestFinished } from "vitest"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { type DenialReport } from "#core/security/authorization/denial-report.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { aclOf } from "../../samples/acls.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { until } from "../../support/until.ts"
import { REGIONS, settingsOf, startAgent, startCluster, type TestAgent, type TestCluster } from "../cluster.ts"
import { KafkaClient } from "../kafka-client.ts"
import { fetchShare, startShareGroup } from "../share-requests.ts"

const { NONE, INVALID_REQUEST, TOPIC_AUTHORIZATION_FAILED: DENIED } = errorCodes

const SETTINGS = {
  "acl.mode": "enforce",
  "super.users": "User:admin",
  "ssl.client.auth": "required",
  "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
  "format.upgrade.delay.ms": 1_000,
  "group.consumer.assignment.interval.ms": 0,
  "membership.ttl.ms": 30_000
}

const scope = Scope.makeUnsafe()
const logs = new LogCollector()
const inScope = <A>(effect: Effect.Effect<A, unknown, Scope.Scope>) =>
  Effect.runPromise(effect.pipe(Scope.provide(scope), Effect.provide(logs.layer)))

let cluster: TestCluster

beforeAll(async () => {
  cluster = await inScope(startCluster({ settings: SETTINGS, protocols: ["SSL"] }))
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)), 60_000)

/** By default at an agent that does not coordinate groups. */
const as = async (user: string, agent: TestAgent = cluster.agents[1]!): Promise<KafkaClient> => {
  const client = await KafkaClient.connectTls(agent.ports.SSL!, {
    ca: TEST_AUTHORITY.certificate.cert,
    ...TEST_AUTHORITY.sign(user)
  })
  onTestFinished(() => client.close())
  return client
}

const creationOf = (line: string) => {
  const coded = encodeAcl(aclOf(line))
  return { ...coded, resourcePatternType: coded.patternType }
}

const create = async (admin: KafkaClient, ...lines: ReadonlyArray<string>): Promise<void> => {
  const { results } = await admin.request(CreateAcls, 3, { creations: lines.map(creationOf) })
  assert.isEmpty(results.filter(({ errorCode }) => errorCode !== NONE))
}

const allOf = (user: string) => ({
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: `User:${user}`,
  hostFilter: null,
  operation: 1,
  permissionType: 1
})

const withdraw = async (admin: KafkaClient, user: string) =>
  (await admin.request(DeleteAcls, 3, { filters: [allOf(user)] })).filterResults[0]!

const batch = () => buildBatch({ records: [{ key: null, value: Buffer.from("v") }], timestampMs: Date.now() })

const fetchIn = (client: KafkaClient, sessionId: number, sessionEpoch: number, ...names: ReadonlyArray<string>) => {
  const topics = names.map((topic) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000 }]
  }))
  return client.request(Fetch, 12, {
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: 1,
    sessionId,
    sessionEpoch,
    topics,
    forgottenTopicsData: []
  })
}

describe("ACLs", () => {
  it("are checked one by one, found by what they match, and deleted", async () => {
    const admin = await as("admin")
    const valid = ["t+", "top", "top", "*", "topic+"].map((name) => creationOf(`Allow crud Read Topic ${name}`))
    const wrong = [{ resourceName: "" }, { resourceType: 4 }, { principal: "crud" }, { host: "h".repeat(5_000) }]
    const { results } = await admin.request(CreateAcls, 3, {
      creations: [...wrong.map((field) => ({ ...valid[0]!, ...field })), ...valid]
    })
    assert.deepStrictEqual(
      results.map(({ errorCode }) => errorCode),
      [...wrong.map(() => INVALID_REQUEST), ...valid.map(() => NONE)]
    )
    const far = await as("admin", cluster.agents[2])
    const found = async (patternTypeFilter: number) =>
      (
        await far.request(DescribeAcls, 3, { ...allOf("crud"), resourceNameFilter: "top", patternTypeFilter })
      ).resources.map(({ resourceName }) => resourceName)
    assert.deepStrictEqual(
      [await found(1), await found(2), await found(3), await found(4)],
      [["top"], ["t", "top", "*"], ["top"], []]
    )
    assert.lengthOf((await withdraw(admin, "crud")).matchingAcls, 4)
    assert.isEmpty(await found(2))
    for (const event of ["audit.create_acls", "audit.delete_acls"]) {
      const { principal, acls } = logs.fieldsOf(event).at(-1)
      assert.deepStrictEqual([principal, acls[0]], ["User:admin", aclOf("Allow crud Read Topic t+")])
    }
  })

  it("are not deleted where the filters match too many", async () => {
    const admin = await as("admin")
    await create(admin, ...Array.from({ length: 1_001 }, (_, index) => `Allow many Read Topic t${index}`))
    const { filterResults } = await admin.request(DeleteAcls, 3, {
      filters: Array.from({ length: 10 }, () => allOf("many"))
    })
    assert.strictEqual(filterResults[0]!.errorCode, INVALID_REQUEST)
    assert.lengthOf((await withdraw(admin, "many")).matchingAcls, 1_001)
  })
})

describe("a hidden topic", () => {
  it("is in no cached answer of another client, or of earlier rights", async () => {
    const [admin, ann, bob] = [await as("admin"), await as("ann"), await as("bob")]
    await admin.createTopic("cached")
    await create(admin, "Allow ann Describe Topic cached")
    const listed = async (client: KafkaClient) =>
      (await client.request(Metadata, 12, { topics: null })).topics.map(({ name }) => name)
    assert.include(await listed(admin), "cached")
    assert.deepStrictEqual([await listed(ann), await listed(bob)], [["cached"], []])
    assert.strictEqual((await ann.describe("cached")).errorCode, NONE)
    assert.deepStrictEqual(await bob.describe("cached"), { ...(await bob.describe("missing")), name: "cached" })
    await withdraw(admin, "ann")
    assert.isEmpty(await listed(ann))
    assert.strictEqual((await ann.describe("cached")).errorCode, DENIED)
  })

  it("is not shown by its id beside another name, a cursor, or a duplicate", async () => {
    const [admin, eve] = [await as("admin"), await as("eve")]
    await admin.createTopic("eve")
    const topicId = await admin.createTopic("hidden")
    await create(admin, "Allow eve All Topic eve")
    const { topics } = await eve.request(Metadata, 12, { topics: [{ name: "eve", topicId }] })
    assert.deepInclude(topics[0], { errorCode: DENIED, name: null, partitions: [] })
    const page = await eve.request(DescribeTopicPartitions, 0, { topics: [], responsePartitionLimit: 1, cursor: null })
    assert.deepStrictEqual([page.topics.length, page.nextCursor], [1, null])
    const both = [
      { name: "hidden", topicId: UUID_ZERO },
      { name: null, topicId }
    ]
    const { responses } = await eve.request(DeleteTopics, 6, { topics: both, timeoutMs: 1_000 })
    for (const [index, asked] of both.entries()) assert.deepInclude(responses[index], { ...asked, errorCode: DENIED })
  })

  it("matches a regular expression only while the member may describe it", async () => {
    const [admin, rex] = [await as("admin"), await as("rex")]
    const [first, second] = [await admin.createTopic("re-1"), await admin.createTopic("re-2")]
    await create(admin, "Allow rex Read Group rex", "Allow rex Read Topic re-1 127.0.0.1")
    const member = {
      groupId: "rex",
      memberId: "m",
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicRegex: "re-.*",
      topicPartitions: []
    }
    const assigned = async () => {
      const { memberEpoch, assignment } = await rex.request(ConsumerGroupHeartbeat, 1, member)
      member.memberEpoch = memberEpoch
      return assignment?.topicPartitions.map(({ topicId }) => topicId).join() || undefined
    }
    assert.strictEqual(await until("an assignment", assigned), first)
    await create(admin, "Deny rex Describe Topic re-1", "Allow rex Read Topic re-2")
    await until("the other topic alone", async () => (await assigned()) === second)
  })
})

describe("a fetch", () => {
  it("of a share consumer gets no record that is written after a revocation", async () => {
    const [admin, sue] = [await as("admin"), await as("sue")]
    await admin.createTopic("jobs")
    await create(admin, "Allow sue Read Topic jobs", "Allow sue Read Group workers")
    const topicId = await startShareGroup(sue, "jobs")
    await admin.produce("jobs", batch())
    assert.lengthOf((await fetchShare(sue, topicId)).responses[0]!.partitions[0]!.acquiredRecords, 1)
    const waiting = fetchShare(sue, topicId, 1)
    await create(admin, "Deny sue Read Topic jobs")
    await admin.produce("jobs", batch())
    assert.deepInclude((await waiting).responses[0]?.partitions[0], { errorCode: DENIED, acquiredRecords: [] })
  })

  it("keeps its session from other principals, and learns of a denial where nothing is written", async () => {
    const [admin, fay, bob] = [await as("admin"), await as("fay"), await as("bob")]
    await admin.createTopic("idle")
    await create(admin, "Allow fay Read Topic idle")
    const { sessionId } = await fetchIn(fay, 0, 0, "idle")
    assert.strictEqual((await fetchIn(bob, sessionId, 1)).errorCode, errorCodes.FETCH_SESSION_ID_NOT_FOUND)
    await fetchIn(bob, sessionId, -1)
    assert.deepInclude(await fetchIn(fay, sessionId, 1), { errorCode: NONE, responses: [] })
    await withdraw(admin, "fay")
    assert.deepInclude((await fetchIn(fay, sessionId, 2)).responses[0]?.partitions[0], {
      errorCode: DENIED,
      highWatermark: -1
    })
    await create(admin, "Allow fay Read Topic idle")
    assert.deepInclude((await fetchIn(fay, sessionId, 3)).responses[0]?.partitions[0], {
      errorCode: NONE,
      highWatermark: 0
    })
  })

  it("that waits gets nothing that is written after its right was withdrawn", async () => {
    const [admin, wes] = [await as("admin"), await as("wes")]
    await admin.createTopic("awaited")
    await create(admin, "Allow wes Read Topic awaited")
    const { counters } = cluster.agents[1]!.metrics
    const before = counters.requestBytes
    const waiting = wes.fetch("awaited", { maxWaitMs: 60_000 })
    await until("the fetch is there", () => counters.requestBytes > before)
    await withdraw(admin, "wes")
    await admin.produce("awaited", batch())
    const { errorCode, records } = await waiting
    assert.deepStrictEqual([errorCode, records?.length], [DENIED, 0])
    const denial = {
      principal: "User:wes",
      host: "127.0.0.1",
      clientId: "test",
      api: "Fetch",
      operation: "Read",
      resourceType: "Topic",
      resourceName: "awaited",
      count: 1
    }
    assert.deepInclude(logs.fieldsOf("acl.denied"), denial)
  })
})

describe("an agent that starts in shadow mode", () => {
  it("knows the ACLs, allows everything, and lists with the others what they do not allow yet", async () => {
    const admin = await as("admin")
    await admin.createTopic("shade")
    await create(admin, "Allow early Write Topic shade", "Allow auditor Describe Cluster")
    const { metadata, stores } = cluster
    const settings = settingsOf({ ...SETTINGS, "acl.mode": "shadow" })
    const late = await inScope(
      startAgent({ name: "late", region: REGIONS[2], settings, metadata, stores, protocols: ["SSL"] })
    )
    for (const user of ["early", "sam"]) {
      const client = await as(user, late)
      // The second answer comes from the cache.
      assert.strictEqual((await client.describe("shade")).errorCode, NONE)
      assert.strictEqual((await client.produce("shade", batch())).errorCode, NONE)
    }
    assert.strictEqual((await (await as("sam")).fetch("shade")).errorCode, DENIED)
    const auditor = await as("auditor", late)
    const listed = async () => {
      const { result } = await auditor.request(ClusterCommand, 0, { command: "denials", arguments: "{}" })
      return (JSON.parse(result.toString()) as Array<Partial<DenialReport>>).flatMap(({ mode, denials = [] }) =>
        denials
          .filter(({ resourceName }) => resourceName === "shade")
          .map(({ principal, api }) => `${mode} ${principal} ${api}`)
      )
    }
    await until("the denial of another agent", async () => (await listed()).includes("enforce User:sam Fetch"))
    assert.sameMembers(await listed(), [
      "shadow User:sam Metadata",
      "shadow User:sam Produce",
      "enforce User:sam Fetch"
    ])
    await create(auditor, "Allow sam Write Topic shade")
    assert.deepStrictEqual(await listed(), ["enforce User:sam Fetch"])
  })
})
