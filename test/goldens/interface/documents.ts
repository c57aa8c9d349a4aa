/**
 * Finds the problems that a program has with the topologies and mirror documents in a release's folder.
 *
 * write.ts also runs it inside the released program's sources, to prove that the release accepted them.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { referencesIn } from "#regions/topology/references.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { checkedMirrorDocument, isMirrorDocument } from "#replication/mirror/document/mirror-document.ts"

/** Stands for the value of every reference. */
const VALUE = { text: "0123456789abcdef".repeat(4) }

export const documentProblems = (folder: string): ReadonlyArray<string> =>
  readdirSync(folder).flatMap((name) => {
    const file = join(folder, name)
    if (name.endsWith(".yaml")) return topologyProblems(file)
    return name === "mirrors.json" ? mirrorProblems(file) : []
  })

const topologyProblems = (file: string): ReadonlyArray<string> => {
  const text = readFileSync(file, "utf8")
  const values = new Map(referencesIn(text).map(({ kind, name }) => [`\${${kind}:${name}}`, VALUE]))
  const parsed = parseTopology(text, file, values)
  return parsed._tag === "Failure" ? [parsed.failure.message] : []
}

const mirrorProblems = (file: string): ReadonlyArray<string> =>
  (JSON.parse(readFileSync(file, "utf8")) as ReadonlyArray<{ readonly name: string }>).flatMap((written) => {
    const checked = checkedMirrorDocument(written)
    return isMirrorDocument(checked)
      ? []
      : checked.map(({ path, message }) => `mirror ${written.name}: ${path} ${message}`)
  })
