/**
 * Runs real `terraform apply` commands on the examples, against moto. deployment.ts starts this program in its own
 * network namespace, and forwards its output. The exit code is 1 if a check fails.
 */
import { strict as assert } from "node:assert"
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { kafkaTool } from "../../peers/apache-kafka/kafka.ts"
import { killAll, run } from "../../peers/child-process.ts"
import { ACCOUNT, startMoto } from "../../peers/moto/moto.ts"
import { POSTGRES_PASSWORD, startPostgres } from "../../peers/postgres/postgres.ts"
import { prepareTerraform, wordsOf } from "../../peers/terraform/terraform.ts"
import { checkTokenPort } from "../../support/token-port.ts"
import { until } from "../../support/until.ts"
import { bundle } from "../harness.ts"
import { packageRecords, packageRecordsOnLines } from "../workload/package-records.ts"
import { changeEachInput } from "./changed-inputs.ts"
import { CLUSTER, DATABASE_PORT, DATABASE_URL, Example, REGIONS } from "./example.ts"
import { replaceLostRegion } from "./lost-region.ts"
import { applyStarter } from "./starter.ts"
import { ecs, makeNetwork, runTasks, secret, serviceOf } from "./tasks.ts"

export interface DeploymentPlan {
  readonly scenario: keyof typeof scenarios
  readonly dir: string
  /** Terraform, or the path of OpenTofu. */
  readonly cli: string
  /** The paths at which Terraform and moto are installed. */
  readonly terraform: string
  readonly moto: string
}

const plan: DeploymentPlan = JSON.parse(process.argv[2]!)
const { dir } = plan
const [east, west, ireland] = REGIONS
const deadlineMs = 300_000
const say = console.log

const account = await startMoto(plan.moto, join(dir, "moto.txt"))
const terraform = prepareTerraform(plan.terraform, dir, account.env, plan.cli)

async function applied(
  state: string,
  name?: string,
  variables?: Record<string, string>,
  inputs: object = {}
): Promise<Example> {
  const example = new Example(terraform, state, name, variables)
  await example.init()
  example.override(inputs)
  say(`${state}: ${await example.apply()}`)
  await example.assertPlanIsEmpty()
  return example
}

/** Reads the secret that the AWS CLI command in this Terraform output would read. */
async function readSecret(example: Example, output: string): Promise<string> {
  const [, region, arn] = /--region (\S+) --secret-id (\S+)/.exec(await example.output(output))!
  return await secret(account, region!, arn!)
}

async function firstRecord(): Promise<void> {
  // The test's PostgreSQL is a single server.
  const example = await applied("all", undefined, undefined, { settings: { "metadata.standby.required": false } })
  const password = await readSecret(example, "admin_password_command")
  const token = await readSecret(example, "http_token_command")
  const state = readFileSync(example.stateFile, "utf8")
  assert(
    ![password, token, POSTGRES_PASSWORD].some((text) => state.includes(text)),
    "the state has no password or token"
  )

  const host = await makeNetwork()
  const database = await startPostgres({ logFile: join(dir, "postgres.log"), host, port: DATABASE_PORT })
  try {
    await useCluster(example, password, token)
  } finally {
    await database.stop()
  }

  await ecs(account, west, "UpdateService", { cluster: CLUSTER, service: "agents", desiredCount: 10 })
  example.override({ settings: { "num.partitions": 12 } })
  say(`another setting, after a region was scaled to 10: ${await example.apply()}`)
  assert.equal((await serviceOf(account, west, CLUSTER)).desiredCount, 10)

  // The next two procedures follow docs/deployment.md: an apply while one region's APIs are down, and a destroy.
  account.refuse(east)
  example.override({ settings: { "num.partitions": 24 } })
  const target = `-target=module.meridian.module.agents["${west}"]`
  say(
    `one region without the APIs of ${east}: ${await example.apply("-refresh=false", `-var=api_region=${west}`, target)}`
  )
  account.refuse(undefined)
  assert.match(wordsOf(await example.run(["destroy", "-auto-approve"], [1])), /Instance cannot be destroyed/)
  await example.run(["state", "rm", "module.meridian.module.bucket"])
  say(`destroy: ${await example.apply("-destroy")}`)
  assert.deepEqual(
    await account.resources(REGIONS),
    REGIONS.map((name) => `s3 ${CLUSTER}-${ACCOUNT}-${name}`).toSorted()
  )
}

/** Uses the cluster as a client would, with only the module's outputs. */
async function useCluster(example: Example, password: string, token: string): Promise<void> {
  const tasks = await runTasks(account, { cluster: CLUSTER, regions: REGIONS, dir })
  const [servers, files] = [await example.output("bootstrap_servers"), await example.output("client_properties")]
  for (const name of REGIONS) writeFileSync(join(dir, `${name}.properties`), files[name].scram)
  const as = (name: string) => [
    "--bootstrap-server",
    servers[name].scram,
    "--command-config",
    join(dir, `${name}.properties`)
  ]
  const options = { deadlineMs, env: { KAFKA_PASSWORD: password } }
  await until("admin is told that the cluster is healthy", deadlineMs, async () => {
    const { code } = await run(process.execPath, [bundle, "status", ...as(east)], { ...options, exitCodes: [0, 1, 2] })
    return code === 0
  })
  await checkTokenPort(`${east}.${CLUSTER}.meridian.internal:8080`, token, await example.output("ca_certificate"))
  const lines = packageRecordsOnLines(packageRecords().length).map(({ value }) => value.toString())
  const input = `${lines.join("\n")}\n`
  const read = async (name: string): Promise<void> => {
    const flags = ["--topic", "packages", "--from-beginning", "--max-messages", String(lines.length)]
    const { stdout } = await kafkaTool("console-consumer", [...as(name), ...flags], options)
    assert(stdout.toString() === input, `${name} has read what was written`)
  }
  await kafkaTool("topics", [...as(east), "--create", "--topic", "packages"], options)
  // The console producer's own flags override the properties file.
  const batches = ["--batch-size", "1000000", "--request-timeout-ms", "30000"]
  await kafkaTool("console-producer", [...as(east), "--topic", "packages", ...batches], { ...options, input })
  await read(ireland)
  say(`Kafka's tools wrote ${lines.length} records (${input.length >> 20} MiB) in ${east} and read them in ${ireland}`)

  tasks.get(east)!.kill("SIGKILL")
  await read(east)
  say(`a client that starts with the file of ${east} reads them while that region has no agent`)
  for (const task of tasks.values()) task.kill("SIGTERM")
  assert.deepEqual(await Promise.all([west, ireland].map((name) => tasks.get(name)!.exited)), [0, 0])
}

async function deadApi(): Promise<void> {
  const global = await applied("global")
  const buckets = (await account.resources(REGIONS)).filter((line) => line.startsWith("s3 "))
  assert.equal(buckets.length, REGIONS.length, "the first region's agents find a quorum of buckets")
  const states = new Map<string, Example>()
  for (const region of REGIONS) states.set(region, await applied(region))
  const topologies = await Promise.all([global, ...states.values()].map((state) => state.output("topology")))
  assert.equal(new Set(topologies).size, 1, "all states make the same topology")
  global.override({ login_methods: ["scram", "plaintext"] })
  assert.match(wordsOf(await states.get(west)!.run(["plan"], [1])), /The global state lacks .* Apply it first/)
  for (const [index, dead] of REGIONS.entries()) {
    account.refuse(dead)
    global.override({ settings: { "num.partitions": 2 + index } })
    for (const region of REGIONS.filter((name) => name !== dead)) {
      say(`without the APIs of ${dead}, ${region}: ${await states.get(region)!.apply()}`)
    }
    assert.equal(account.refuse(dead), 0, `nothing was asked of ${dead}`)
    await states.get(dead)!.run(["plan"], [1])
    assert(account.refuse(undefined) > 0, `the state of ${dead} itself is refused`)
  }
}

async function existingNetwork(): Promise<void> {
  const folder = "networks"
  mkdirSync(join(terraform.root, folder))
  copyFileSync(join(import.meta.dirname, "existing-networks.tf"), join(terraform.root, folder, "main.tf"))
  await terraform.run(folder, ["init"])
  await terraform.run(folder, ["apply", "-auto-approve"])
  const networks = (await terraform.run(folder, ["output", "-json", "networks"])).stdout.toString()
  const variables = { networks, home_region: east, database_url: DATABASE_URL, database_password: POSTGRES_PASSWORD }
  const example = await applied("all", "existing-network", variables)
  const vpcs = (await account.resources(REGIONS)).filter((line) => line.startsWith("ec2 vpc-"))
  assert.equal(vpcs.length, REGIONS.length, "no VPC was made")
  const subnetIds = JSON.parse(networks)[west].subnet_ids
  const exchanged = networks.replace(subnetIds["usw2-az1"], subnetIds["usw2-az2"])
  assert.match(
    wordsOf(await example.run(["plan", "-var", `networks=${exchanged}`], [1])),
    /is in usw2-az2 .* not in usw2-az1/
  )

  example.override({ capacity: "ec2", login_methods: ["scram", "plaintext"] })
  say(`on EC2, with a second listener: ${await example.apply()}`)
  await example.assertPlanIsEmpty()
}

const scenarios = {
  firstRecord,
  starter: async () => await applyStarter({ terraform, account, dir, say }),
  deadApi,
  lostRegion: async () => await replaceLostRegion(terraform, account, say),
  existingNetwork,
  changedInputs: async () => await changeEachInput(await applied("all"), say)
}

try {
  await scenarios[plan.scenario]()
} catch (error) {
  console.error(error)
  process.exitCode = 1
} finally {
  killAll()
}
process.exit()
