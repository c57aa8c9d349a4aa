/** Declares the cluster command `drill`, which controls a drill for one application on all agents. */
import { Schema } from "effect"
import { DrillOrder, type DrillPart } from "#core/agent/drill/application-drill.ts"
import { type Survey } from "#core/peer/peer-commands.ts"
import { declareCommand, reportWith } from "#core/server/cluster-commands.ts"

const survey = { arguments: DrillOrder, result: reportWith<Survey<DrillPart>>("responses", "missing") }
const part = reportWith<DrillPart>("state", "observations", "isComplete", "pinnedTopics")

/** Each agent audits the start and the end of its own part, so the requests are not audited. */
const change = { permission: "Alter", audit: false } as const

export const DrillCommand = declareCommand("drill", {
  /** Returns the agents that would take part, and whether one of them is running a drill. */
  check: { ...survey, permission: "Describe" },
  /** Starts the drill, or renews its lease. */
  run: { ...survey, ...change },
  stop: { ...survey, ...change },
  /** The agent that handles one of the requests above sends this one to the others. */
  own: {
    arguments: Schema.Struct({
      step: Schema.Literals(["check", "run", "stop"]),
      order: DrillOrder,
      caller: Schema.Struct({ principal: Schema.String, peer: Schema.optionalKey(Schema.String) })
    }),
    result: part,
    ...change,
    isBetweenAgents: true
  }
})
