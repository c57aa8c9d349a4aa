/**
 * Measures the HTTP routes and the commands of the remote region. A command's CPU time includes its own process. A command
 * that reads the topology reaches the database through a proxy with the region's round trip, and the buckets without delay.
 */
import assert from "node:assert/strict"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { chunksOf } from "effect/Array"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { PORTS_PER_REGION } from "../../../bin/commands/playground/plan.ts"
import { PLAYGROUND_TOKEN_FILE } from "../../../bin/commands/playground/topology-flags.ts"
import { delay, run } from "../../peers/child-process.ts"
import { batchAt, offsetsOf, produceRequest } from "../../simulation/workload/list-cases.ts"
import { TIMEOUT_MS } from "../../simulation/workload/list-cluster.ts"
import { createTopicsRequest } from "../../simulation/workload/topics.ts"
import { build, bundle } from "../../system/harness.ts"
import { startDelayProxy } from "../delay-proxy.ts"
import { send, withConnection } from "../raw-connection.ts"
import { startBroker } from "./broker.ts"
import { RealCluster } from "./real-cluster.ts"

const ROUND_TRIP_MS = 80
const ROUTES = ["/live", "/started", "/ready", "/metrics", "/status", "/"]
const CLIENTS_AT_ONCE = 200
const COPY_CHECKS_MAX = 120

/** Returns a function that measures a command. The words in capitals stand for the values of `names`. */
const commandRunner =
  (cluster: RealCluster, names: Readonly<Record<string, string>>) =>
  (line: string, exitCodes = [0]) => {
    const words = line.split(" ").map((word) => names[word] ?? word)
    const isOffline = ["--config", "--http-port"].some((flag) => words.includes(flag))
    const args = [bundle, ...words, ...(isOffline ? [] : ["--bootstrap-server", cluster.servers.remote])]
    return cluster.measureOperation(`meridian ${line}`, () =>
      run(process.execPath, args, { deadlineMs: TIMEOUT_MS, exitCodes })
    )
  }

/** Gives each topic one record, and one group with a committed offset. */
const fillTopics = async (cluster: RealCluster, names: ReadonlyArray<string>): Promise<void> => {
  await cluster.prepare(Produce, 9, [produceRequest(names, 0, batchAt(Date.now()))])
  const commits = names.map((name) => ({ groupId: name, topics: offsetsOf([name], 1) }))
  await cluster.prepare(OffsetCommit, 8, commits)
}

/** The cluster has a topic, a deleted topic, a group, a client and a user for each item. */
export async function measureCommands(cluster: RealCluster): Promise<void> {
  const { cluster: playground, databaseUrl } = cluster.servers.meridian!
  await using stack = new AsyncDisposableStack()
  await build()
  const names = await cluster.createTopics(1)
  await fillTopics(cluster, names)
  const deleted = cluster.namesOf("deleted")
  const configs = { "meridian.inline": "false" }
  await cluster.prepare(CreateTopics, 7, [
    createTopicsRequest(deleted.map((name) => ({ name, partitions: 1, configs })))
  ])
  await cluster.prepare(Produce, 9, [produceRequest(deleted, 0, batchAt(Date.now()))])
  await cluster.prepare(DeleteTopics, 5, [{ topicNames: deleted, timeoutMs: TIMEOUT_MS }])
  const produceAs = (name: string) =>
    withConnection(cluster.servers.remote, (each) =>
      send(each, Produce, 9, produceRequest([name], 0, batchAt(Date.now())), name)
    )
  for (const some of chunksOf(names, CLIENTS_AT_ONCE)) await Promise.all(some.map(produceAs))

  const httpPorts = [0, 1, 2].map((region) => playground.httpPort + region * PORTS_PER_REGION)
  const httpPort = String(httpPorts[2])
  await cluster.measureOperation("an idle second", () => delay(1_000))
  const headers = {
    authorization: `Bearer ${readFileSync(join(playground.dir, PLAYGROUND_TOKEN_FILE), "utf8").trim()}`
  }
  for (const route of ROUTES) {
    const get = () =>
      fetch(`http://127.0.0.1:${httpPort}${route}`, { headers }).then(async (each) => (await each.bytes(), each.status))
    assert.equal(await cluster.measureOperation(`GET ${route}`, get), 200, route)
  }

  const write = (name: string, text: string): string => {
    writeFileSync(join(playground.dir, name), text)
    return join(playground.dir, name)
  }
  const { port } = new URL(databaseUrl)
  const distantPort = await startDelayProxy(Number(port), () => ROUND_TRIP_MS / 2, stack)
  const topology = readFileSync(join(playground.dir, "topology.yaml"), "utf8")
  const key = Buffer.alloc(32, 1).toString("base64")
  const credential = `SCRAM-SHA-256=salt=${key},stored_key=${key},server_key=${key},iterations=4096`
  const users = cluster.namesOf("user").map((name) => `Configs for user-principal '${name}' are ${credential}\n`)
  const measure = commandRunner(cluster, {
    NAME: cluster.nameOf("new"),
    TOPICS: `${cluster.nameOf("topic")}*`,
    DELETED: deleted[0]!,
    ALL_DELETED: `${cluster.nameOf("deleted")}*`,
    SIZE: String(cluster.size),
    PORT: httpPort,
    AGENTS: httpPorts.map((each) => `http://127.0.0.1:${each}`).join(),
    USERS: write("users.txt", users.join("")),
    PASSWORD: write("password.txt", "password-of-the-benchmark"),
    FILE: write("distant.yaml", topology.replace(`:${port}/`, `:${distantPort}/`))
  })
  // A busy machine makes the cluster degraded.
  await measure("status", [0, 1])
  for (const line of CLUSTER_COMMANDS) await measure(line)
}

const CLUSTER_COMMANDS = [
  "health --http-port PORT",
  "clients",
  "acls denials",
  "topic create NAME --partitions SIZE",
  "topic describe NAME",
  "storage status",
  "storage undelete DELETED",
  "topic release ALL_DELETED",
  "snapshot create NAME --topic TOPICS",
  "snapshot list",
  "snapshot show NAME",
  "snapshot delete NAME",
  "users import USERS",
  "users list",
  "users set NAME --password-file PASSWORD",
  "users delete NAME --config FILE",
  "cost --config FILE --from AGENTS --for 1s",
  "buckets check --config FILE",
  "metadata status --config FILE",
  "metadata check --config FILE",
  "metadata check --config FILE --archive",
  "metadata refused --config FILE",
  "scrub --config FILE",
  "region drain us-west-2",
  "region restore us-west-2"
]

/** Takes a mirror through its life. Its source is a broker on loopback, with a topic and a group for each item. */
export async function measureMirror(cluster: RealCluster): Promise<void> {
  const dir = join(cluster.servers.meridian!.cluster.dir, cluster.nameOf("source"))
  mkdirSync(dir)
  await using stack = new AsyncDisposableStack()
  await build()
  using source = new RealCluster(await startBroker(dir, stack), "mirrored", cluster.size, new Map())
  await fillTopics(source, await source.createTopics(1))
  const name = cluster.nameOf("old")
  const topics = { include: [source.nameOf("*")] }
  const file = join(dir, "mirror.json")
  writeFileSync(
    file,
    JSON.stringify({
      name,
      source: { bootstrap: source.servers.home },
      topics,
      reverse: true,
      accept: ["broker/super.users"]
    })
  )
  const measure = commandRunner(cluster, { NAME: name, FILE: file, TOPICS: source.nameOf("*") })
  const awaitCopy = async (): Promise<void> => {
    for (let checks = 0; (await measure("mirror verify NAME", [0, 1])).code !== 0; checks++)
      assert(checks < COPY_CHECKS_MAX, "the mirror has not copied its topics")
  }
  await measure("mirror apply FILE --dry-run")
  await measure("mirror apply FILE")
  await awaitCopy()
  for (const line of MIRROR_COMMANDS) await measure(`mirror ${line}`)
}

const MIRROR_COMMANDS = [
  "list",
  "status NAME",
  "plan NAME",
  "pause NAME",
  "resume NAME",
  "promote NAME --allow-active-clients",
  "carry-over NAME",
  "end-feed NAME --topic TOPICS --dry-run",
  "rollback NAME",
  "restart NAME --topic TOPICS",
  "delete NAME --delete-topics"
]
