/** Applies the edits of a mutation in memory. */
import { readFileSync } from "node:fs"
import { type Edit } from "./mutation.ts"

const ROOT = new URL("../../..", import.meta.url)

/** Returns the edited sources by their URLs. Throws unless the text of each edit occurs exactly once. */
export const readMutatedSources = (edits: ReadonlyArray<Edit>): ReadonlyMap<string, string> => {
  const sources = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const url = new URL(file, ROOT)
    const parts = (sources.get(url.href) ?? readFileSync(url, "utf8")).split(find)
    if (parts.length !== 2) throw new Error(`the text to change occurs ${parts.length - 1} times in ${file}: ${find}`)
    sources.set(url.href, parts.join(replace))
  }
  return sources
}
