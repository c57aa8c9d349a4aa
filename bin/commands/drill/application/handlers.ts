/** Handles the cluster command `drill`. The agent takes each step itself, and passes it on to all others. */
import { Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { type DrillOrder } from "#core/agent/drill/application-drill.ts"
import { queryAllAgents } from "#core/peer/peer-commands.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type Actor } from "#core/security/authorization/change-audit.ts"
import { type ArgumentsOf, implement, invalid } from "#core/server/cluster-commands.ts"
import { DrillCommand } from "./requests.ts"

type Step = ArgumentsOf<typeof DrillCommand, "own">

export const drillHandlers = Effect.gen(function* () {
  const { drill } = yield* Agent
  const peers = { directory: yield* PeerDirectory, links: yield* PeerLinks }
  const own = Effect.fnUntraced(function* ({ step, order, caller }: Step) {
    if (step === "run") yield* drill.run(order, caller)
    if (step === "stop") yield* drill.stop(order.id)
    return drill.read(order.id)
  })
  const onAllAgents = (step: Step["step"]) =>
    Effect.fnUntraced(function* (order: DrillOrder, caller: Actor) {
      const regions = [...new Set(peers.directory.allAgents().map(({ region }) => region))]
      if (order.clientId === undefined && order.principal === undefined)
        return yield* invalid("the drill selects no application: give a client id or a principal")
      const isNew = step !== "stop" && drill.read(order.id).state === "none"
      if (isNew && !(regions.includes(order.region) && regions.length > 1))
        return yield* invalid(
          `the drill needs agents in ${order.region} and in another region: they run in ${regions.join(", ")}`
        )
      const args = { step, order, caller }
      const survey = yield* queryAllAgents(peers, { command: DrillCommand, action: "own", args }, yield* own(args))
      // An agent's record also has its address for other agents.
      const responses = survey.responses.map(({ agent: { name, region }, result }) => ({
        agent: { name, region },
        result
      }))
      return { ...survey, responses }
    })
  return implement(DrillCommand, {
    check: onAllAgents("check"),
    run: onAllAgents("run"),
    stop: onAllAgents("stop"),
    own
  })
})
