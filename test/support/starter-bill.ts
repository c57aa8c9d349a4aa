/** The bill of terraform/examples/starter at 0.1 MiB/s, with the sizes that its main.tf sets. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { type Topology } from "#regions/topology/topology.ts"
import { type Bill } from "#reports/cost/bill/bill.ts"
import { wholeBillOf } from "#reports/cost/bill/whole-bill.ts"
import { type Options, planDeployment } from "../unit/reports/cost/deployments.ts"
import { repository } from "./repository.ts"

const SOURCE = readFileSync(join(repository, "terraform/examples/starter/main.tf"), "utf8")

const valuesOf = (input: string): string[] =>
  Array.from(SOURCE.matchAll(new RegExp(`${input}"? += "?([\\w.]+)`, "g")), ([, value]) => value!)

const totalOf = (input: string): number => valuesOf(input).reduce((sum, value) => sum + Number(value), 0)

const OPTIONS: Options = {
  produceMibPerSecond: 0.1,
  agents: totalOf("agents_min"),
  agentVcpus: totalOf("agent_cpu") / 1024,
  agentMemoryGib: totalOf("agent_memory") / 1024,
  database: "postgres",
  databaseMachine: valuesOf("instance_type")[0] as Options["databaseMachine"],
  databaseDiskGib: totalOf("disk_gib")
}

export const STARTER_FLUSH_INTERVAL_MS = totalOf("flush.interval.ms")

export const STARTER_COMMAND = `meridian cost --config topology.yaml ${Object.entries(OPTIONS)
  .map(([name, value]) => `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)} ${value}`)
  .join(" ")}`

export const planStarter = (topology: Topology): Bill => wholeBillOf(planDeployment(topology, OPTIONS))!
