/** Reads the format level from the log state. */
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { defineSection } from "../../collector.ts"
import { section as view } from "./view.ts"

export const section = defineSection(view, {
  collect: ({ log }) => ({ format: { level: log.state.formatLevel, levelMax: FORMAT_LEVEL } })
})
