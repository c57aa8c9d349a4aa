/** The requests with which a client creates, deletes and undeletes topics beside a scripted mirror. */
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"

export const autoCreate = (m: ScriptedMirror, name: string) =>
  errorName(m.request(Metadata, 9, { topics: [{ name }], allowAutoTopicCreation: true }).topics[0].errorCode)

export const create = (m: ScriptedMirror, name: string, validateOnly = false) => {
  const topics = [{ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
  return errorName(m.request(CreateTopics, 5, { topics, timeoutMs: 30_000, validateOnly }).topics[0].errorCode)
}

export const remove = (m: ScriptedMirror, name: string) =>
  errorName(m.request(DeleteTopics, 5, { topicNames: [name], timeoutMs: 30_000 }).responses[0].errorCode)

export const undelete = (m: ScriptedMirror, topic: string, as: string) =>
  JSON.stringify(
    m.request(ClusterCommand, 0, { command: "storage", arguments: JSON.stringify({ action: "undelete", topic, as }) })
  )

export const release = (m: ScriptedMirror, pattern: string, isDryRun = false) => {
  const body = { command: "topic", arguments: JSON.stringify({ action: "release", pattern, isDryRun }) }
  return JSON.parse(Buffer.from(m.request(ClusterCommand, 0, body).result).toString())
}
