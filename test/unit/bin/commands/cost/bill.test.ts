/**
 * Goal: the flags of the whole bill reach the model, the released JSON keeps its meaning, and bad input names the fix.
 * Method: the real program runs on a topology file, and the checks of flags are called directly.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { wholeBillOf } from "#reports/cost/bill/whole-bill.ts"
import { type Bills, billsJson, billsText } from "../../../../../bin/commands/cost/report.ts"
import { billsOf, type CostFlags, flagProblem } from "../../../../../bin/commands/cost/cost.ts"
import {
  DEFAULT_OPTIONS,
  type Options,
  planDeployment,
  threeRegionsWith,
  topologyDocumentOf,
  topologyOf
} from "../../../reports/cost/deployments.ts"
import { runMeridian } from "../../meridian-process.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const THREE = topologyOf(threeRegionsWith(3))

it("adds the whole bill to the JSON, whose released total is still that of the buckets", async () => {
  const directory = temporaryDirectory()
  const [config, prices] = [join(directory, "t.json"), join(directory, "prices.json")]
  writeFileSync(config, JSON.stringify(topologyDocumentOf(threeRegionsWith(3))))
  writeFileSync(prices, JSON.stringify({ services: { loadBalancerHour: 1 } }))
  const flags =
    "--produce-mib-per-second 3 --database postgres --capacity fargate --agent-vcpus 0.5 --agent-memory-gib 1 " +
    "--nat-gateways --cross-zone-share 0.25 --client-rack --compare-kafka --json"
  const { stdout, stderr } = await runMeridian("cost", "--config", config, "--prices", prices, ...flags.split(" "))
  assert.equal(stderr, "")
  const { dollarsPerMonth, wholeBill, kafkaBill } = JSON.parse(stdout)
  const deployment = planDeployment(THREE, {
    produceMibPerSecond: 3,
    database: "postgres",
    agentVcpus: 0.5,
    agentMemoryGib: 1,
    natGateways: true,
    crossZoneShare: 0.25,
    clientRack: true
  })
  const expected = wholeBillOf(deployment)!
  assert.closeTo(wholeBill.dollarsPerMonth, expected.dollarsPerMonth + 3 * 730 * (1 - 0.0225), 1e-6)
  assert.deepEqual(wholeBill.notes, expected.notes)
  assert.closeTo(dollarsPerMonth, wholeBill.dollarsPerMonthByGroup.buckets, 1e-6)
  assert.hasAllKeys(kafkaBill.dollarsPerMonthByGroup, ["machines", "storage", "traffic"])
})

it("names the cheaper system, also if it is Kafka", () => {
  const textAt = (produceMibPerSecond: number) =>
    billsText(billsOf(planDeployment(THREE, { produceMibPerSecond, agents: 12 }), { compareKafka: true }) as Bills)
  assert.match(
    textAt(1),
    /\nThe same load on 3 Kafka clusters with MirrorMaker 2:\n[^]*\nKafka is cheaper at this load/
  )
  assert.match(textAt(100), /\nMeridian is cheaper at this load, by \$\d+\.\d\d a month \(\d+ %\)\n$/)
  assert.notMatch(textAt(0), /NaN|Infinity|per GiB produced/)
})

it("does not call Meridian cheaper without the spare agents or the database that its bill lacks", () => {
  const verdictOf = (options: Options) => {
    const deployment = planDeployment(THREE, { produceMibPerSecond: 100, ...options })
    return billsText(billsOf(deployment, { compareKafka: true }) as Bills)
      .split("\n")
      .at(-2)!
  }
  assert.match(verdictOf({}), /%\), but Meridian's bill lacks agents \(add --agents 12\)$/)
  assert.match(verdictOf({ agents: 12, database: "none" }), /%\), but Meridian's bill lacks a database$/)
  assert.match(verdictOf({ database: "none" }), /lacks agents \(add --agents 12\) and a database$/)
})

it("has no whole bill for directories, and names the flag that prices them", () => {
  const directories = topologyOf([{ name: "east" }], { buckets: [{ name: "a", region: "east", url: "file:a" }] })
  const plan = { produceMibPerSecond: 1, flushIntervalMs: 250 }
  const bills = billsOf(planDeployment(directories, plan), {}) as Bills
  assert.include(billsText(bills), "add --price-as s3")
  assert.include(billsJson(bills), { wholeBill: null, kafkaBill: null })
  assert.match(billsOf(bills.deployment, { compareKafka: true }) as string, /^--compare-kafka .* add --price-as s3$/)
  assert.isDefined(wholeBillOf(planDeployment(directories, { ...plan, priceAs: "s3" })))
})

const problemOf = (flags: Partial<CostFlags>) =>
  flagProblem({ ...DEFAULT_OPTIONS, config: "t.yaml", from: undefined, prices: undefined, ...flags })

it("does not price a task size that Fargate does not offer", () => {
  assert.match(problemOf({ agentVcpus: 3 }) ?? "", /^--agent-vcpus 3 .* give one of 0.25, 0.5, 1, 2, 4, 8, 16$/)
  assert.match(problemOf({ agentVcpus: 2, agentMemoryGib: 2 }) ?? "", /^--agent-memory-gib 2 .* 2 vCPU: give 4 to 16,/)
  assert.match(problemOf({ agentVcpus: 4, agentMemoryGib: 32 }) ?? "", /give 8 to 30,/)
  assert.match(problemOf({ agentMemoryGib: 16 }) ?? "", /1 vCPU: give 2 to 8, or change --agent-vcpus$/)
  for (const agentVcpus of [0.25, 0.5, 1, 2, 4, 8, 16]) assert.isUndefined(problemOf({ agentVcpus }))
})

it("refuses wrong flags of the whole bill, with the fix", () => {
  assert.isUndefined(problemOf({ database: "postgres", crossZoneShare: 0, clientRack: true }))
  assert.equal(problemOf({ crossZoneShare: 67 }), "--cross-zone-share 67 is out of range: give 0 to 1")
  assert.match(
    problemOf({ capacity: "ec2", agentVcpus: 4 })!,
    /^--agent-vcpus applies only to --capacity fargate: remove/
  )
  assert.match(problemOf({ capacity: "ec2", agentMemoryGib: 4 })!, /^--agent-memory-gib applies only/)
  assert.match(problemOf({ databaseMachine: "t3.small" })!, /^--database-machine applies only to PostgreSQL: add/)
  assert.match(problemOf({ database: "postgres", databaseDiskGib: 8 })!, /^--database-disk-gib 8 is out of range/)
  assert.match(problemOf({ compareKafka: true })!, /^--compare-kafka applies only to a planned load: add --produce/)
})
