/** The steps that the tests of topic names and of inherited pins share. */
import { changeOwnership } from "#replication/mirror/ownership/topic-changes.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE } from "./two-way-mirror.ts"

export const PINNED = `local:${REGIONS[2]}`

export const settings = { autoCreateTopics: true }

export const restart = (m: ScriptedMirror, name = "orders") =>
  m.ask("restart", { topicIds: [m.state.topicByName(name).topicId] })

/** Puts the topic into the state that a recovery leaves it in. */
export const recover = (m: ScriptedMirror, name = "orders") => {
  m.ask("promote", AT_ONCE)
  m.ask("end-feed")
  const event = { kind: "recover", mirror: "old" } as const
  m.run(changeOwnership(m.agent.log, [m.state.topicByName(name)], () => event))
}
