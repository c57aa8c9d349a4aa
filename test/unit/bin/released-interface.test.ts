// Goal: what was released stays: every command, flag and choice, setting, config, metric with its labels, version of a request, Terraform
// input, Helm value, topology file and mirror document.
// Method: test/goldens/interface has what each released program offered, listed by that program. Names may be added, and only the
// names in `REMOVED` are removed.
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { join } from "node:path"
import { assert, beforeAll, describe, it } from "@effect/vitest"
import { RETIRED_SETTING } from "#core/config/setting-sources.ts"
import { deploymentInputs } from "../../goldens/interface/deployment.ts"
import { documentProblems } from "../../goldens/interface/documents.ts"
import { commandsIn, offered, type Offered } from "../../goldens/interface/offered.ts"
import { repository } from "../../support/repository.ts"
import { runMeridian } from "./meridian-process.ts"

/** The changelog has the upgrade step for each of these. */
const REMOVED = new Set([
  "meridian cost: --seconds",
  "meridian cost: --flush-interval-ms",
  "meridian cost: --retention-hours",
  "meridian metadata sql: --topology",
  "meridian metadata recover: --search-again"
])

let present: Offered
beforeAll(async () => {
  const { stdout } = await runMeridian("--completions", "fish")
  present = { ...commandsIn(stdout), ...offered(), ...deploymentInputs(repository) }
  present = { ...present, settings: [...present.settings!, RETIRED_SETTING] }
})

describe.each(["61978b4", "1fd4e1a", "fab56b2", "5021417", "0d77e0b"])("the release %s", (commit) => {
  const folder = fileURLToPath(new URL(`../../goldens/interface/${commit}`, import.meta.url))

  it("offered nothing that is gone", () => {
    const released = JSON.parse(readFileSync(join(folder, "released.json"), "utf8")) as Offered
    const gone = Object.entries(released).flatMap(([heading, names]) =>
      names.filter((name) => present[heading]?.includes(name) !== true).map((name) => `${heading}: ${name}`)
    )
    assert.deepStrictEqual(
      gone.filter((name) => !REMOVED.has(name)),
      []
    )
  })

  it("accepted no topology or mirror document that is refused now", () => {
    assert.deepStrictEqual(documentProblems(folder), [])
  })
})
