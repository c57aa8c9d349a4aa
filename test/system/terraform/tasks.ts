/**
 * Stands in for ECS, Route 53 and the load balancers, because moto only stores the resources that Terraform creates.
 * One task of each region's service runs as a process, with the command, environment and secrets of its task
 * definition, at an address in its subnet.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { TestAuthority } from "../../samples/certificates.ts"
import { type Host, run, type Running, start } from "../../peers/child-process.ts"
import { ACCOUNT, type Account } from "../../peers/moto/moto.ts"
import { until } from "../../support/until.ts"
import { bundle } from "../harness.ts"

/** This process's address on the tasks' network. */
export const HERE = "10.0.0.1"

const deadlineMs = 120_000

export const ecs = (account: Account, region: string, action: string, input: object) =>
  account.call(region, "ecs", `AmazonEC2ContainerServiceV20141113.${action}`, input)

export const secret = async (account: Account, region: string, SecretId: string): Promise<string> =>
  (await account.call(region, "secretsmanager", "secretsmanager.GetSecretValue", { SecretId })).SecretString

export const serviceOf = async (account: Account, region: string, cluster: string) =>
  (await ecs(account, region, "DescribeServices", { cluster, services: ["agents"] })).services[0]

const ip = (words: string) => run("ip", words.split(" "), { deadlineMs })

/** Creates one network for all regions, as if they were peered. Returns this process's host in it. */
export async function makeNetwork(): Promise<Host> {
  await ip("link add name vpcs up type bridge")
  await ip(`address add ${HERE}/8 dev vpcs`)
  await ip(`netns attach here ${process.pid}`)
  return { address: HERE, network: "here" }
}

/** Starts one task in each region, and waits until each passes its health check. */
export async function runTasks(
  account: Account,
  { cluster, regions, dir }: { readonly cluster: string; readonly regions: readonly string[]; readonly dir: string }
): Promise<ReadonlyMap<string, Running>> {
  const containers = await Promise.all(regions.map((region) => containerOf(account, region, cluster)))
  const bucketHosts = regions.map((region) => `${cluster}-${ACCOUNT}-${region}.s3.dualstack.${region}.amazonaws.com`)
  const hosts = containers.map(
    ({ region, address }) =>
      `${address} ${region}.${cluster}.meridian.internal all.${region}.agents.${cluster}.meridian.internal`
  )
  writeFileSync(
    join(dir, "hosts"),
    ["127.0.0.1 localhost", `${HERE} ${bucketHosts.join(" ")}`, ...hosts, ""].join("\n")
  )
  await run("mount", ["--bind", join(dir, "hosts"), "/etc/hosts"], { deadlineMs })
  const amazon = new TestAuthority()
  account.serveBuckets(amazon.sign("s3", bucketHosts.join(",")))
  writeFileSync(join(dir, "amazon.crt"), amazon.certificate.cert)
  // These stand in for the task's IAM role and for the public certificate authorities.
  const aws = { AWS_ACCESS_KEY_ID: "task", AWS_SECRET_ACCESS_KEY: "task", NODE_EXTRA_CA_CERTS: join(dir, "amazon.crt") }
  const tasks = new Map<string, Running>()
  for (const [index, { region, address, command, variables }] of containers.entries()) {
    await ip(`netns add ${region}`)
    await ip(`link add name task${index} master vpcs up type veth peer name eth0 netns ${region}`)
    await ip(`-netns ${region} address add ${address}/8 dev eth0`)
    for (const link of ["lo", "eth0"]) await ip(`-netns ${region} link set ${link} up`)
    const named = ["--uts", "sh", "-c", 'hostname "$0" && exec "$@"', `ip-${address.replaceAll(".", "-")}`]
    const env = { ...ENVIRONMENT, ...aws, ...variables }
    const options = { network: region, env, logFile: join(dir, `${region}.log`) }
    tasks.set(region, start("unshare", [...named, process.execPath, ...NODE_FLAGS, bundle, ...command], options))
  }
  for (const { region, healthCheck } of containers) {
    await until(`the task in ${region} is healthy`, deadlineMs, async () => {
      assert(tasks.get(region)!.isRunning(), `the task has ended: see ${region}.log`)
      const options = { network: region, deadlineMs, exitCodes: [0, 1] }
      return (await run(process.execPath, [bundle, ...healthCheck], options)).code === 0
    })
  }
  return tasks
}

async function containerOf(account: Account, region: string, cluster: string) {
  const { taskDefinition } = await serviceOf(account, region, cluster)
  const described = await ecs(account, region, "DescribeTaskDefinition", { taskDefinition })
  const [{ command, environment, secrets, healthCheck }] = described.taskDefinition.containerDefinitions
  const variables: Record<string, string> = Object.fromEntries(environment.map(({ name, value }) => [name, value]))
  for (const { name, valueFrom } of secrets) {
    assert.equal(valueFrom.split(":")[3], region, `${name} comes from the task's own region`)
    variables[name] = await secret(account, region, valueFrom)
  }
  assert.deepEqual(healthCheck.command.slice(0, 2), ["CMD", "/usr/local/bin/meridian"])
  const subnets = command.filter((_, index) => command[index - 1] === "--subnet")
  assert.equal(variables["MERIDIAN_CLIENT_SUBNETS"], subnets.join(), "a new cluster keeps clients in their zones")
  const address: string = command.at(-1).replace(/^.*=|\.0\/\d+$/g, "") + ".10"
  return { region, address, command, variables, healthCheck: healthCheck.command.slice(2) }
}
