/** The checkpoint section that lists the local bucket sets that topics have used [pure]. */
import { list, text } from "#core/log/format/field.ts"
import { type Section } from "./checkpoint-sections.ts"

export const LOCAL_SETS_SECTION: Section<string> = {
  tag: 9,
  items: list("local bucket sets", 1, text("local bucket set")),
  capture: (state) => [...state.usedLocalSets].toSorted(),
  restore: (state, names) => {
    state.usedLocalSets = new Set(names)
  }
}
