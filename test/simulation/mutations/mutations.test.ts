/**
 * Goal: the list of mutations stays consistent with the source code and with the list of checkers.
 * Method: these tests only compare declarations. They run no mutation, so they do not show that any is caught.
 * `npm run simulate -- --mutations` shows that.
 */
import { assert, describe, it } from "@effect/vitest"
import { CHECKS, type CheckName } from "../engine/check-failed.ts"
import { readMutatedSources } from "./mutated-sources.ts"
import { MUTATIONS } from "./mutations.ts"
import { judgeFailure } from "./outcome.ts"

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

it.each([
  ["order", "wrong", true],
  ["doubled", "wrong", false],
  ["order", "ReferenceError: old is not defined", false]
] as const)(
  "a mutation that lists order, and fails %s with the message %s, is caught: %s",
  (check, message, isCaught) => {
    const mutation = { name: "bug", doc: "", edits: [], scenario: "calm", caughtBy: ["order"] } as const
    assert.equal(judgeFailure(mutation, { check, message }, { seed: 7, attempt: 1 }).isCaught, isCaught)
  }
)
