/** Asks the responding agent whether automatic inline writes would help. */
import { Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { defineSection } from "../../collector.ts"
import { section as view } from "./view.ts"

export const section = defineSection(
  view,
  Effect.map(Agent, ({ writePaths }) => ({
    collect: () => ({ isAutoInlineRecommended: writePaths.isAutoInlineRecommended() })
  }))
)
