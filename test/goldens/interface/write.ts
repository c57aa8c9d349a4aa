/** Lists what the newest release offers, and checks that it accepts the documents in its folder: `node test/goldens/interface/write.ts`. */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { run } from "../../peers/child-process.ts"
import { FORMAT_7_COMMIT, releasedMeridian, releasedModule, releasedSources } from "../../peers/released-meridian.ts"
import { deploymentInputs } from "./deployment.ts"
import { type documentProblems } from "./documents.ts"
import { commandsIn, type Offered } from "./offered.ts"

const commit = FORMAT_7_COMMIT
const here = fileURLToPath(new URL(".", import.meta.url))
const folder = join(here, commit.slice(0, 7))
const read = (name: string): string => readFileSync(join(here, name), "utf8")

/** Loads a file of this folder as a part of the release's sources. */
const inRelease = <Exports>(name: string): Promise<Exports> =>
  releasedModule<Exports>(read(name).replaceAll('"../../', '"./test/'), commit)

const documents = await inRelease<{ readonly documentProblems: typeof documentProblems }>("documents.ts")
assert.deepEqual(documents.documentProblems(folder), [])
const { offered } = await inRelease<{ readonly offered: () => Offered }>("offered.ts")
const bundle = await releasedMeridian({}, commit)
const { stdout } = await run(process.execPath, [bundle, "--completions", "fish"], { deadlineMs: 120_000 })
const all = { ...commandsIn(stdout.toString()), ...offered(), ...deploymentInputs(await releasedSources(commit)) }
const lines = Object.entries(all).map(([heading, names]) => `  ${JSON.stringify(heading)}: ${JSON.stringify(names)}`)
writeFileSync(join(folder, "released.json"), `{\n${lines.join(",\n")}\n}\n`)
process.exit()
