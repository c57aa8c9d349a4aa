/**
 * Goal: a new input of the Terraform module fails CI until the long test of changed inputs has a case for it.
 * Method: the module's variables are compared with that test's cases.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { terraformSources } from "../../peers/terraform/terraform.ts"
import { CHANGED_INPUTS } from "../../system/terraform/changed-inputs.ts"

it("has a case for every input of the module", () => {
  const variables = readFileSync(join(terraformSources, "modules/meridian/variables.tf"), "utf8")
  const inputs = Array.from(variables.matchAll(/^variable "(\w+)"/gm), ([, name]) => name)
  assert.sameMembers([...CHANGED_INPUTS], inputs)
})
