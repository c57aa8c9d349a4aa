/** Delays commands of a scripted mirror, as a frozen agent or a slow connection would. */
import { Deferred, Effect } from "effect"
import { type ScriptedMirror } from "./scripted-mirror.ts"

/**
 * Holds back the first matching command that `begin` causes. The returned function delivers it, even if its sender has
 * given up.
 */
export const holdBack = (m: ScriptedMirror, wanted: RegExp, begin: () => void) => {
  const answered = Deferred.makeUnsafe()
  let held
  for (const { running } of m.cluster.agents) {
    const { log } = running.mirrors.services
    const { submit } = log
    log.submit = (command) => {
      if (held !== undefined || !wanted.test(JSON.stringify(command))) return submit(command)
      held = command
      return Deferred.await(answered)
    }
  }
  begin()
  m.until("the command is on its way", () => held !== undefined)
  return () => {
    m.run(Effect.flatMap(m.agent.log.submit(held), (answer) => Deferred.succeed(answered, answer)))
    m.pass(1_000)
  }
}

/** Starts a request on the last agent, and returns a function that reports its outcome. */
export const beginAsking = (m: ScriptedMirror, action: string, args = {}) => {
  const { process, running } = m.cluster.agents[2]
  let outcome = "under way"
  const asked = running.changeMirror({ action, name: "old", ...args })
  process.fork(
    Effect.match(asked, { onFailure: ({ message }) => (outcome = message), onSuccess: () => (outcome = "done") })
  )
  return () => outcome
}
