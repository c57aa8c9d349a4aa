/**
 * States that the released modules created keep working with the current modules: no plan deletes data, clients keep
 * their bootstrap addresses, and agents leave Cloud Map before it is deleted.
 */
import { strict as assert } from "node:assert"
import { cpSync, rmSync } from "node:fs"
import { join } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { run } from "../../peers/child-process.ts"
import { type Account } from "../../peers/moto/moto.ts"
import { FORMAT_4_COMMIT, FORMAT_5_COMMIT } from "../../peers/released-meridian.ts"
import { type Terraform, terraformSources, wordsOf } from "../../peers/terraform/terraform.ts"
import { type Change, CLUSTER, Example, REGIONS } from "./example.ts"
import { serviceOf } from "./tasks.ts"

const TASK_DEFINITION = "aws_ecs_task_definition"
const CLOUD_MAP = [
  "aws_route53_zone_association",
  "aws_service_discovery_private_dns_namespace",
  "aws_service_discovery_service"
]
const deadlineMs = 60_000
const west = REGIONS[1]

interface Tools {
  readonly terraform: Terraform
  readonly account: Account
  readonly say: (line: string) => void
}

export async function upgradeSingleState(tools: Tools): Promise<void> {
  const [example] = (await applyReleased(tools, FORMAT_4_COMMIT, ["all"])) as [Example]
  const servers = await example.output("bootstrap_servers")
  assert.deepEqual(await guestRoutes(tools), { ports: [9096], registries: 1 })
  assert.match(wordsOf(await example.run(["plan"], [1])), /Set require_http_token = false/)
  example.override({ require_http_token: false })

  assert.deepEqual(deletedTypes(await example.changes()), [TASK_DEFINITION, ...CLOUD_MAP])
  const words = wordsOf(await example.run(["apply", "-parallelism=50", "all.plan"]))
  const lastServiceUpdate = words.lastIndexOf('aws_ecs_service.agents["agents"]: Modifications complete')
  const firstCloudMapDelete = words.search(/aws_service_discovery_service\.agents\S*: Destroying/)
  assert(0 < lastServiceUpdate && lastServiceUpdate < firstCloudMapDelete, "Cloud Map is deleted after agents left it")

  await example.assertPlanIsEmpty()
  assert.deepEqual(await guestRoutes(tools), { ports: [9096, 9196, 9396], registries: 0 })
  assert.deepEqual(await example.output("bootstrap_servers"), servers)
  assert.doesNotMatch(await example.output("topology"), /HTTP_TOKEN/, "existing collectors still work")
  tools.say("one apply moves guests to the load balancer, and deletes only task definitions and Cloud Map")
}

/** Follows docs/reference/aws.md#clusters-from-an-earlier-version-of-the-module, with one of the regions. */
export async function upgradeSeparateStates(tools: Tools): Promise<void> {
  const [global, region] = (await applyReleased(tools, FORMAT_4_COMMIT, ["global", west])) as [Example, Example]
  const apply = async (example: Example, state: string, deleted: readonly string[]): Promise<string> => {
    assert.deepEqual(deletedTypes(await example.changes()), deleted)
    return wordsOf(await example.run(["apply", "-parallelism=50", `${state}.plan`]))
  }

  global.override({ require_http_token: false })
  assert.deepEqual(deletedTypes(await region.changes()), [TASK_DEFINITION], "a region plans before the global state")
  assert.match(await apply(global, "global", []), /This cluster still uses Cloud Map/)

  // Either value of preserve_client_ip ends its warning. `upgradeFormat5States` tests true, which needs another order.
  global.override({ cloud_map: false, require_http_token: true, check_quotas: true, preserve_client_ip: false })
  assert.match(await apply(region, west, [TASK_DEFINITION]), /us-west-2 allows 6 and needs 48/)
  assert.deepEqual(await guestRoutes(tools), { ports: [9096, 9196, 9396], registries: 0 })
  assert.doesNotMatch(await apply(global, "global", CLOUD_MAP), /Check block assertion failed/)
  await region.assertPlanIsEmpty()
  tools.say("separate states keep Cloud Map until cloud_map is false, and then delete nothing else")
}

/** A state of version 0.3.0 plans no change, until an input lets agents find the zones of clients. */
export async function upgradeFormat5States(tools: Tools, states: readonly string[]): Promise<void> {
  const examples = await applyReleased(tools, FORMAT_5_COMMIT, states)
  for (const example of examples) assert.deepEqual((await example.changes()).map(describeChange), [])
  tools.say("the plan changes no resource")

  examples[0]!.override({ preserve_client_ip: true })
  for (const region of examples.slice(1))
    assert.match(wordsOf(await region.run(["plan"], [1])), /do not preserve the clients' addresses yet/)
  const changes: Change[] = []
  for (const [index, example] of examples.entries()) {
    changes.push(...(await example.changes("-refresh=false")))
    await example.run(["apply", "-parallelism=50", `${states[index]}.plan`])
  }
  assert.deepEqual(deletedTypes(changes), [TASK_DEFINITION])
  assert(changes.map(describeChange).includes("update aws_lb_target_group: preserve_client_ip"))
  for (const { change } of changes.filter(({ type }) => type === TASK_DEFINITION)) {
    assert.doesNotMatch(JSON.stringify(change.before), /MERIDIAN_CLIENT_SUBNETS/)
    assert.match(JSON.stringify(change.after), /MERIDIAN_CLIENT_SUBNETS/)
  }
  tools.say("preserve_client_ip = true updates the target groups in place, and gives agents the clients' subnets")
}

function describeChange({ type, change: { actions, before, after } }: Change): string {
  const names = Object.keys({ ...before, ...after }).filter((name) => !isDeepStrictEqual(before?.[name], after?.[name]))
  return `${actions.join()} ${type}: ${names.join()}`
}

/** Applies the released example, then replaces its sources with the current ones. */
async function applyReleased(
  { terraform, say }: Tools,
  commit: string,
  states: readonly string[]
): Promise<readonly Example[]> {
  const folders = ["modules", "examples"]
  const archive = join(terraform.root, "released.tar")
  const options = { deadlineMs, cwd: terraformSources }
  await run("git", ["archive", "--output", archive, commit, ...folders], options)
  for (const folder of folders) rmSync(join(terraform.root, folder), { recursive: true })
  await run("tar", ["-xf", archive, "-C", terraform.root], options)
  const examples = states.map((state) => new Example(terraform, state))
  for (const example of examples) {
    await example.init()
    say(`released modules: ${await example.apply()}`)
  }
  rmSync(join(terraform.root, "modules"), { recursive: true })
  for (const folder of folders)
    cpSync(join(terraformSources, folder), join(terraform.root, folder), { recursive: true })
  for (const example of examples) await example.init()
  return examples
}

async function guestRoutes({ account }: Tools): Promise<{ ports: number[]; registries: number }> {
  const { loadBalancers, serviceRegistries = [] } = await serviceOf(account, west, CLUSTER)
  return {
    ports: loadBalancers.map(({ containerPort }) => containerPort).toSorted(),
    registries: serviceRegistries.length
  }
}

/** A replaced resource counts as deleted. */
const deletedTypes = (changes: readonly Change[]): string[] =>
  [...new Set(changes.filter(({ change }) => change.actions.includes("delete")).map(({ type }) => type))].toSorted()
