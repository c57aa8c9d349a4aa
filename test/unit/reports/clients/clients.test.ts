/** Goal: the list of clients is bounded, groups the connections of an application, and reports only limits that it has seen. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Schema } from "effect"
import { assert, describe, it, onTestFinished } from "vitest"
import { type ClientConnection, ClientTable, type ConnectedProducer } from "#core/agent/client-table.ts"
import { clientOfRequest, clientOfSoftware, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { type ProduceLoad } from "#core/telemetry/produce-load.ts"
import { applicationOf } from "#reports/clients/applications.ts"
import { listOf, ownPartOf } from "#reports/clients/client-command.ts"
import { ClientsCommand } from "#reports/clients/client-requests.ts"
import { KNOWN_DEFECTS } from "#reports/clients/known-defects.ts"
import { clientsText, findPatternProblem } from "../../../../bin/commands/clients/clients.ts"
import { loadOf } from "../../../samples/producer-loads.ts"
import { changeLimits } from "../../../support/limits.ts"
import { repository } from "../../../support/repository.ts"

const JAVA = clientOfSoftware("apache-kafka-java", "4.4.0")
const LIBRDKAFKA = clientOfSoftware("librdkafka", "2.6.1")

const connection = (changes: Partial<ClientConnection> = {}): ClientConnection => ({
  clientId: "shop",
  principal: "User:shop",
  host: "10.0.0.1",
  region: "home",
  client: JAVA,
  isOpen: true,
  producer: undefined,
  consumer: undefined,
  ...changes
})

const producing = (load: ProduceLoad, changes: Partial<ConnectedProducer> = {}) => ({
  producer: { load, producerId: 7, latencyMs: 70, requestsInFlightMax: 5, isBlocked: true, ...changes }
})

/** Each list of connections belongs to one agent. */
const listFrom = (agents: ReadonlyArray<ReadonlyArray<ClientConnection>>, args: object = {}) => {
  const filter = Schema.decodeUnknownSync(ClientsCommand.actions.list.arguments)(args)
  const responses = agents.map((connections, index) => ({
    agent: { name: `a${index}`, region: "home" },
    result: ownPartOf({ connections, isComplete: true }, filter)
  }))
  return listOf({ responses, missing: [] }, filter)
}

const idsOf = (list: ReturnType<typeof listFrom>) => list.applications.shown.map(({ clientId }) => clientId)

describe("an agent's table of clients", () => {
  const open = (table: ClientTable, atMs: number) => {
    const history = new ConnectionHistory({ seq: 0, atMs })
    const sender = { history, clientId: "x".repeat(9_000), principal: "", peer: "h:1", listener: "", client: JAVA }
    return { history, row: table.rowOf(sender) }
  }

  it("reports that it is full, and gives the rows of closed connections to new ones", () => {
    onTestFinished(changeLimits({ clientRowsMax: 2 }))
    const table = new ClientTable(() => "home")
    const [first, , third] = [open(table, 0), open(table, 0), open(table, 0)]
    assert.isUndefined(third.row)
    assert.isFalse(table.read(0).isComplete)
    first.history.isClosed = true
    assert.isDefined(open(table, 100_000).row)
    const { connections, isComplete } = table.read(100_000)
    assert.deepEqual([connections.length, isComplete], [2, true])
    assert.isAtMost(connections[0]!.clientId.length, 256)
  })

  it("lists a client whose zone hint is not a zone of its region", () => {
    const table = new ClientTable(
      () => "home",
      ({ region, zone }) => region === "home" && zone === "az1"
    )
    for (const clientId of ["plain", "near,zone=az1", "typo,zone=az9", "empty,zone="]) {
      const history = new ConnectionHistory({ seq: 0, atMs: 0 })
      table.rowOf({ history, clientId, principal: "", peer: "h:1", listener: "", client: UNKNOWN_CLIENT })
    }
    const list = listFrom([table.read(0).connections], { needsAttention: true })
    assert.sameMembers(
      list.applications.shown.map(({ clientId }) => clientId),
      ["typo,zone=az9", "empty,zone="]
    )
    assert.include(
      clientsText(list, { verbose: false }),
      "typo,zone=az9 (home): zone=NAME in the client id is not a zone"
    )
  })

  it("adds the traffic of short connections up to their true rate, and then forgets them", () => {
    const table = new ClientTable(() => "home")
    for (let second = 0; second < 30; second++) {
      const { history, row } = open(table, second * 1_000)
      row!.noteFetched("orders", { bytes: 100, offsetCount: 10 })
      history.isClosed = true
    }
    const rate = table.read(30_000).connections.reduce((sum, { consumer }) => sum + consumer!.recordsPerSecond, 0)
    assert.closeTo(rate, 8, 2)
    assert.isEmpty(table.read(100_000).connections)
  })
})

describe("the list of clients", () => {
  it("groups the instances of an application across agents, and anonymous default ids by host", () => {
    const named = (...ids: ReadonlyArray<string>) => ids.map((clientId) => connection({ clientId }))
    const anonymous = (host: string) => connection({ clientId: "producer-1", principal: "User:ANONYMOUS", host })
    const list = listFrom([
      [...named("billing-7d9f8b6c5d-x2k4p", "consumer-audit-1", "s3-sink"), anonymous("a"), anonymous("b")],
      [...named("billing-7d9f8b6c5d-q8w7z", "consumer-audit-2", "s3-sink"), anonymous("a")]
    ])
    assert.sameMembers(
      list.applications.shown.map(({ clientId, connections }) => `${clientId} ${connections}`),
      ["billing-* 2", "consumer-audit-* 2", "s3-sink 2", "producer-1 2", "producer-1 1"]
    )
  })

  it("keeps what needs attention when it is cut, says so, and applies filters before the cut", () => {
    onTestFinished(changeLimits({ applicationsListedMax: 2 }))
    const kafkajs = connection({ clientId: "c", client: clientOfRequest("Produce", 7) })
    const agents = [[connection({ clientId: "a" }), connection({ clientId: "b" }), kafkajs]]
    assert.deepEqual(idsOf(listFrom(agents)), ["c", "a"])
    assert.deepEqual(listFrom(agents).gaps, ["agent a0 has reported only 2 of its 3 applications"])
    assert.deepEqual(idsOf(listFrom(agents, { clientIds: ["b*"] })), ["b"])
    assert.deepEqual(idsOf(listFrom(agents, { needsAttention: true })), ["c"])
  })

  it("refuses a filter whose size would stall the agents", () => {
    assert.throws(() => listFrom([], { topics: Array.from({ length: 17 }, () => "a") }), /give at most 16/)
    assert.throws(() => listFrom([], { clientIds: ["*".repeat(257)] }), /use at most 256 characters/)
    assert.equal(findPatternProblem({ clientIds: ["*".repeat(257)] }), "--client-id: use at most 256 characters")
    assert.equal(findPatternProblem({ libraries: Array<string>(17).fill("a") }), "--library: give at most 16 values")
  })

  it("selects a library by its name, with or without its version", () => {
    const countOf = (pattern: string) => listFrom([[connection()]], { libraries: [pattern] }).applications.total
    assert.deepEqual(["java", "java 4.4*", "java 3*"].map(countOf), [1, 1, 0])
  })

  it("prints a client's text on one line, without control characters", () => {
    const client = clientOfSoftware("\u001b[2J", "1\u202e")
    const text = clientsText(listFrom([[connection({ clientId: "a\nb\u009b", client })]]), { verbose: true })
    assert.match(text, /^client id .*\n.*\nThe rates of clients are means of the last 30 to 60 s.*\n$/)
    assert.notMatch(text.replaceAll("\n", ""), /\p{C}/u)
  })
})

describe("the findings of a connection", () => {
  const full = loadOf({ requestsPerSecond: 70, records: [16] })
  const small = loadOf({ requestsPerSecond: 70, records: [2, 3], partitions: 20 })
  const single = loadOf({ requestsPerSecond: 14, records: [1] })

  it.each<[string, Partial<ClientConnection>, string | undefined]>([
    ["full batches", producing(full), "batch size"],
    ["full batches of a producer that is not blocked", producing(full, { isBlocked: false }), undefined],
    ["a full window of batches that can still grow", producing(small), undefined],
    ["the same with one partition in each request", { ...producing(small), client: LIBRDKAFKA }, "requests in flight"],
    ["one record at a time", producing(single, { requestsInFlightMax: 1 }), "waiting"],
    [
      "one record at a time, at the producer's own pace",
      producing(single, { requestsInFlightMax: 1, latencyMs: 40, isBlocked: false }),
      undefined
    ]
  ])("%s", (_, changes, cause) => assert.equal(applicationOf(connection(changes)).limit?.cause, cause))

  it("advises an upgrade only to a librdkafka that cannot get broker aliases", () => {
    const adviceFor = (version: string) =>
      applicationOf(connection({ ...producing(small), client: clientOfSoftware("librdkafka", version) })).limit!.advice
    assert.include(adviceFor("2.6.1"), "2.10 or later")
    assert.notInclude(adviceFor("2.16.2"), "2.10 or later")
  })

  it("uses the settings of a library that is known only by its default client id", () => {
    const aiokafka = connection({ ...producing(full), client: UNKNOWN_CLIENT, clientId: "aiokafka-producer-1" })
    assert.include(applicationOf(aiokafka).limit?.advice, "max_batch_size")
  })

  it("has only the defects of its version and its kind of client", () => {
    const kafkajs = { client: clientOfRequest("Produce", 7) }
    const defectsOf = (changes: Partial<ClientConnection>) => applicationOf(connection(changes)).defects
    assert.include(defectsOf({ ...kafkajs, ...producing(small) }), "kafkajs-reused-sequences")
    assert.deepEqual(defectsOf({ ...kafkajs, ...producing(small, { producerId: -1 }) }), ["kafkajs-frozen-agent"])
    assert.deepInclude(applicationOf(connection({ client: LIBRDKAFKA })), {
      defects: [],
      avoidedDefects: ["librdkafka-ignored-leader"]
    })
    assert.isEmpty(applicationOf(connection({ client: clientOfSoftware("librdkafka", "2.8.0") })).avoidedDefects)
    const transactional = producing({ ...small, isTransactional: true })
    const librdkafka = (version: string) => ({ client: clientOfSoftware("librdkafka", version) })
    assert.deepEqual(defectsOf({ ...librdkafka("2.10.0"), ...transactional }), ["librdkafka-removed-coordinator"])
    assert.isEmpty(defectsOf({ ...librdkafka("2.8.0"), ...transactional }))
    assert.isEmpty(defectsOf({ ...librdkafka("2.10.0"), ...producing(small) }))
  })
})

it("has the same defects as the manual", () => {
  const rows = KNOWN_DEFECTS.map(({ id, library, versions, affects, problem, advice, isAvoided }) => {
    const client = `${library}${versions ? ` ${versions.text}` : ""}${affects === "clients" ? "" : `, ${affects}`}`
    return `| ${client} | ${problem} | ${isAvoided ? "Avoided. " : ""}${advice} | \`${id}\` |\n`
  })
  const table = `| client | problem | what to do | id |\n|---|---|---|---|\n${rows.join("")}`
  const file = join(repository, "docs/reference/client-failover.md")
  const present = readFileSync(file, "utf8")
  const made = present.replace(/(?<=<!-- defects -->\n)[^]*?(?=<!-- \/defects -->)/, () => table)
  assert.include(made, table)
  if (process.env["MERIDIAN_WRITE_DOCS"] !== undefined) writeFileSync(file, made)
  else assert.equal(present, made, `${file} is outdated: run this test with MERIDIAN_WRITE_DOCS=1`)
})
