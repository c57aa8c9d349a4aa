/** Setup steps that other steps depend on. */
import { Produce } from "#core/protocol/api/00-produce.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { type Reference, type Step, topic } from "../step.ts"

export const timeoutMs = 30_000

const named = (name: string | Reference): Reference => (typeof name === "string" ? topic(name) : name)

export const make = (
  name: string | Reference,
  numPartitions = 1,
  configs: Readonly<Record<string, string>> = {}
): Step => {
  const made = { name: named(name), numPartitions, replicationFactor: 1, assignments: [], configs: configsOf(configs) }
  return { api: CreateTopics, version: 7, body: { topics: [made], timeoutMs }, mustWork: true }
}

export const produce = (name: string | Reference, index: number, records: Buffer): Step => {
  const topicData = [{ name: named(name), partitionData: [{ index, records }] }]
  return { api: Produce, version: 9, body: { transactionalId: null, acks: -1, timeoutMs, topicData }, mustWork: true }
}

export const configsOf = (configs: Readonly<Record<string, string | null>>) =>
  Object.entries(configs).map(([name, value]) => ({ name, value }))
