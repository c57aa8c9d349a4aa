/** A scripted mirror with `forward` and `reverse`, and its commands. */
import { assert } from "vitest"
import { promoteTopics } from "../../../bin/commands/mirror/promote.ts"
import { rollBackTopics } from "../../../bin/commands/mirror/rollback.ts"
import { verifyTopics } from "../../../bin/commands/mirror/verify.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

const FLAGS = { name: "old", topics: [], excludedTopics: [], allowAbandoned: false, dryRun: false, verbose: false }
export const AT_ONCE = { allowsActiveClients: true }

/** The topic "orders" has three records in both clusters. */
export const setUp = ({ fields = {}, configs = {}, partitions = 1, settings = {}, cluster = {} } = {}) => {
  const m = new ScriptedMirror(settings, cluster)
  const logs = m.topic("orders", partitions, configs)
  m.write(logs[0], 3)
  m.apply({ forward: true, reverse: true, ...fields })
  m.untilCopied()
  return { m, logs, orders: logs[0], topic: m.state.topicByName("orders") }
}

export const setUpPromoted = (options = {}) => {
  const made = setUp(options)
  assert.lengthOf(made.m.ask("promote", AT_ONCE).promoted, 1)
  return made
}

export const promote = (m: ScriptedMirror, flags = {}) =>
  m.command((send) => promoteTopics(send, { ...FLAGS, ...flags }))
export const rollBack = (m: ScriptedMirror, flags = {}) =>
  m.command((send) => rollBackTopics(send, { ...FLAGS, ...flags }))
export const verify = (m: ScriptedMirror) => m.command((send) => verifyTopics(send, "old", []))

export const record = (key: string, value: string | null) => ({
  records: [{ key: Buffer.from(key), value: value === null ? null : Buffer.from(value) }]
})
