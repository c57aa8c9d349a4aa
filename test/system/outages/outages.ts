/**
 * The outage test: every client library goes through every kind of outage, with a database that fails over. See
 * README.md.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { installKafka } from "../../peers/apache-kafka/installation.ts"
import { eachLine, run, stop } from "../../peers/child-process.ts"
import { CLIENT_LIBRARIES } from "../../peers/outage-clients/outage-clients.ts"
import { startInOwnNetwork } from "../../peers/own-network.ts"
import { installPatroni, type PatroniSettings } from "../../peers/postgres/patroni.ts"
import { FORMAT_7_COMMIT, presentMeridian, releasedMeridian } from "../../peers/released-meridian.ts"
import { SHARE_LIBRARIES } from "../../peers/share-workers/share-workers.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import type { Batch, BatchResult } from "./batch.ts"
import type { Plan } from "./failovers/loaded-cluster.ts"
import { type FaultName, FAULTS } from "./faults.ts"
import { REGIONS } from "./network.ts"
import { formatTable, judge } from "./report.ts"
import { type PlannedWorkers } from "./share-workload.ts"
import { type PlannedClient } from "./workload.ts"

interface Selection {
  readonly clients: RegExp
  readonly faults: readonly FaultName[]
  readonly patroni?: PatroniSettings
  /** Whether to limit pauses. Otherwise the test requires only safety and eventual progress, on any machine. */
  readonly isTimed: boolean
  /** Each library also runs in `eu`, which has neither the primary nor the sequencer. */
  readonly isAlsoInEu?: true
  /** The libraries run their share consumers instead of the usual workload. */
  readonly hasShareGroups?: true
}

/**
 * Five clients and their cluster use about three quarters of two 2.0 GHz cores. Restarts and failovers need the rest,
 * so with more clients, the test would measure CPU starvation.
 */
const BATCH_CLIENTS_MAX = 5
const PATIENCE_MS = { timed: 20_000, untimed: 180_000 }
const COMMON_CLIENTS = /confluent-kafka 2\.16|Java 4/
const FAILOVER_CLIENTS = /confluent-kafka 2\.16|Java 4|franz-go/
/** kafka-python 2 needs timeouts that exceed the limit on pauses, so it has a test of its own. */
const TIMED_CLIENTS = /^(?!kafka-python 2)/

const outageTest = (title: string, deadlineMinutes: number, selection: Selection): SystemTest => ({
  name: `outages: ${title}`,
  needs: ["network-namespaces", "nftables", "patroni", "kcat", "kafka", "franz-go", "released-meridian"],
  deadlineMs: deadlineMinutes * 60_000,
  run: (context) => runSelection(context, { ...selection, ...readOverrides() })
})

export const briefOutages = outageTest("the selection for CI", 12, {
  clients: /confluent-kafka 2\.(6|16)\.|Java 4/,
  faults: ["hang", "kill"],
  isTimed: false
})

/** Runs a program of the folder `failovers`. `count` is the number of its rounds or minutes. */
const failoverTest = (title: string, program: string, variable: string, count: number): SystemTest => ({
  name: `outages: ${title}`,
  needs: ["network-namespaces", "nftables", "patroni", "kcat", "kafka", "franz-go"],
  deadlineMs: 60 * 60_000,
  run: async (context) => {
    const chosen = Number(process.env[variable] ?? count)
    assert(Number.isInteger(chosen) && chosen > 0, `${variable} must be a positive integer`)
    const [, present, libraries] = await Promise.all([
      installPatroni(),
      presentMeridian({}, context.onEnd),
      installClients({ clients: new RegExp(process.env["MERIDIAN_TEST_CLIENTS"] ?? FAILOVER_CLIENTS) })
    ])
    const clients = REGIONS.flatMap((region) =>
      libraries.map((library) => ({ ...library, name: `${library.name} in ${region}`, region }))
    )
    const plan: Plan = { bundle: present, clients, count: chosen, dir: context.dir }
    await runInOwnNetwork(context, join("failovers", program), JSON.stringify(plan), join(context.dir, "test.log"))
  }
})

export const nodeStart: SystemTest = {
  name: "outages: the rules by which a database node creates a cluster and fails over",
  needs: ["pip"],
  deadlineMs: 60_000,
  run: async () => {
    for (const file of ["start_etcd_test.py", "early_failover_test.py"])
      await run("python3", [join(import.meta.dirname, file)], { deadlineMs: 60_000 })
  }
}

export const outages: readonly SystemTest[] = [
  nodeStart,
  outageTest("the upgrade, with every client", 40, {
    clients: TIMED_CLIENTS,
    faults: ["upgrade", "scale-in"],
    isTimed: true
  }),
  outageTest("every client", 90, {
    clients: TIMED_CLIENTS,
    faults: ["scale-in", "hang", "kill", "cut", "freeze", "drain"],
    isTimed: true
  }),
  outageTest("kafka-python 2", 20, {
    clients: /^kafka-python 2/,
    faults: ["kill", "freeze"],
    isTimed: false
  }),
  // The release test has no time for every client.
  outageTest("kill, cut and freeze, with the common clients", 20, {
    clients: COMMON_CLIENTS,
    faults: ["kill", "cut", "freeze"],
    isTimed: true
  }),
  outageTest("other network faults, and a standby's region", 30, {
    clients: COMMON_CLIENTS,
    faults: ["kill-standby", "cut-standby", "flap", "reject", "cut-inbound", "cut-outbound"],
    isTimed: true,
    isAlsoInEu: true
  }),
  outageTest("the loss of a database disk, and of each region", 20, {
    clients: COMMON_CLIENTS,
    faults: ["empty-disk", "kill-west", "kill-standby", "kill"],
    isTimed: false
  }),
  // A worker is also idle while others have the jobs, so its pauses have no limit.
  outageTest("share consumers", 20, {
    clients: /./,
    faults: ["hang", "kill"],
    isTimed: false,
    hasShareGroups: true
  }),
  {
    name: "outages: database nodes are created, replaced and moved, and two empty disks create no database",
    needs: ["network-namespaces", "nftables", "patroni"],
    deadlineMs: 15 * 60_000,
    run: async (context) => {
      await installPatroni()
      await runInOwnNetwork(context, "database-nodes.ts", context.dir, join(context.dir, "nodes.log"))
    }
  },
  {
    name: "outages: the traps of early failover",
    needs: ["network-namespaces", "nftables", "patroni"],
    deadlineMs: 15 * 60_000,
    run: async (context) => {
      await installPatroni()
      await runInOwnNetwork(context, "early-failover.ts", context.dir, join(context.dir, "nodes.log"))
    }
  },
  failoverTest("ten failovers of each kind", "series.ts", "MERIDIAN_TEST_ROUNDS", 10),
  failoverTest("half an hour of brief pauses causes no failover", "brief-pauses.ts", "MERIDIAN_TEST_MINUTES", 30),
  outageTest("Patroni's default timing", 15, {
    clients: COMMON_CLIENTS,
    faults: ["kill"],
    patroni: "default",
    isTimed: true
  })
]

function readOverrides(): Partial<Selection> {
  const clients = process.env["MERIDIAN_TEST_CLIENTS"]
  const faults = process.env["MERIDIAN_TEST_FAULTS"]?.split(",")
  const known = Object.keys(FAULTS) as FaultName[]
  for (const name of faults ?? [])
    assert(name in FAULTS, `MERIDIAN_TEST_FAULTS has "${name}". Choose from ${known.join()}`)
  return {
    ...(clients && { clients: new RegExp(clients) }),
    ...(faults && { faults: known.filter((name) => faults.includes(name)) })
  }
}

async function runSelection(context: Context, selection: Selection): Promise<void> {
  const { faults, isTimed } = selection
  // Install everything first, because the batches cannot download anything in their isolated network.
  context.say("installing the servers and clients")
  const install = selection.hasShareGroups ? installWorkers : installClients
  const [system, all] = await Promise.all([installSystem(context, selection), install(selection)])
  const patienceMs = isTimed ? PATIENCE_MS.timed : PATIENCE_MS.untimed
  const count = Math.ceil(all.length / BATCH_CLIENTS_MAX)
  const results: BatchResult[] = []
  for (let index = 0; index < count; index++) {
    context.say(`batch ${index + 1} of ${count}: ${faults.join(", ")}`)
    const dir = join(context.dir, `batch-${index + 1}`)
    const clients = all.filter((_, position) => position % count === index)
    results.push(
      await runBatch(context, { system, clients, faults, patienceMs, dir, resultFile: join(dir, "result.json") })
    )
  }
  const measurements = results.flatMap((result) => result.measurements)
  context.say("longest pauses beyond the database's, in seconds (* the application got an error):")
  for (const line of formatTable(measurements)) context.say(line)
  const problems = [
    ...results.flatMap(({ violations }) => violations),
    ...measurements.flatMap((each) => judge(each, isTimed))
  ]
  assert(problems.length === 0, problems.join("\n"))
}

async function installSystem(
  { against, onEnd }: Context,
  { faults, patroni = "fastest" }: Selection
): Promise<Batch["system"]> {
  await (against === "kafka" ? installKafka() : installPatroni())
  if (against === "kafka") return against
  const present = await presentMeridian({}, onEnd)
  return {
    patroni,
    bundles: { first: faults.includes("upgrade") ? await releasedMeridian({}, FORMAT_7_COMMIT) : present, present }
  }
}

async function installClients({
  clients,
  isAlsoInEu
}: Pick<Selection, "clients" | "isAlsoInEu">): Promise<PlannedClient[]> {
  const planned: PlannedClient[] = []
  for (const { name, isExactlyOnce, install } of CLIENT_LIBRARIES.filter((library) => clients.test(library.name))) {
    const command = await install()
    planned.push({ name, region: "home", isExactlyOnce, command })
    if (isAlsoInEu) planned.push({ name: `${name} in eu`, region: "eu", isExactlyOnce, command })
  }
  assert(
    planned.length > 0,
    `MERIDIAN_TEST_CLIENTS matches none of ${CLIENT_LIBRARIES.map(({ name }) => name).join(", ")}`
  )
  return planned
}

async function installWorkers({ clients }: Selection): Promise<PlannedWorkers[]> {
  const libraries = SHARE_LIBRARIES.filter(({ name }) => clients.test(name))
  assert(
    libraries.length > 0,
    `MERIDIAN_TEST_CLIENTS matches none of ${SHARE_LIBRARIES.map(({ name }) => name).join(", ")}`
  )
  const producer = await CLIENT_LIBRARIES.findLast(({ name }) => name.startsWith("confluent-kafka"))!.install()
  return await Promise.all(libraries.map(async ({ name, install }) => ({ name, producer, workers: await install() })))
}

async function runBatch(context: Context, batch: Batch): Promise<BatchResult> {
  mkdirSync(batch.dir)
  await runInOwnNetwork(context, "batch.ts", JSON.stringify(batch), join(batch.dir, "batch.log"))
  return JSON.parse(readFileSync(batch.resultFile, "utf8")) as BatchResult
}

/** `program` is a path relative to this folder. */
export async function runInOwnNetwork(
  context: Context,
  program: string,
  argument: string,
  logFile: string
): Promise<void> {
  const args = [join(import.meta.dirname, program), argument]
  const running = startInOwnNetwork(process.execPath, args, { logFile, onStdout: eachLine(context.say) })
  context.onEnd(() => stop(running))
  if ((await running.exited) !== 0)
    throw new Error(/^\w*Error\b.*/m.exec(readFileSync(logFile, "utf8"))?.[0] ?? `see ${logFile}`)
}
