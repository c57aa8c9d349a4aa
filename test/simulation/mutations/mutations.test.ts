/**
 * Goal: the list of mutations stays consistent with the source code and with the list of checkers.
 * Method: these tests only compare declarations. They run no mutation, so they do not show that any is caught.
 * `npm run test:release` and `npm run simulate -- --mutations` show that.
 */
import { assert, describe, it } from "@effect/vitest"
import { CHECKS, type CheckName } from "../engine/check-failed.ts"
import { readMutatedSources } from "./mutated-sources.ts"
import { MUTATIONS } from "./mutations.ts"

/** What only a mistake of the simulation's own can break. */
const NOT_MUTATED: ReadonlyArray<CheckName> = ["simulator"]

describe("the declarations of mutations", () => {
  for (const { name, edits } of MUTATIONS) {
    it(`${name} replaces text that occurs exactly once`, () => {
      assert.isNotEmpty(readMutatedSources(edits))
    })
  }

  it("cannot replace text that is missing or ambiguous", () => {
    for (const find of ["no such text", "test"])
      assert.throws(() => readMutatedSources([{ file: "package.json", find, replace: "" }]), /occurs \d+ times/)
  })

  it("list every checker in at least one caughtBy", () => {
    const declared = new Set(MUTATIONS.flatMap(({ caughtBy }) => caughtBy))
    const unlisted = (Object.keys(CHECKS) as ReadonlyArray<CheckName>).filter(
      (check) => !declared.has(check) && !NOT_MUTATED.includes(check)
    )
    assert.deepEqual(unlisted, [])
  })
})
