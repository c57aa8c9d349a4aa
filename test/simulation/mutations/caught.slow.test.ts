/**
 * Goal: the simulation fails when the product is broken on purpose.
 * Method: one mutation runs here (three with MERIDIAN_TEST_SCALE=3). `npm run simulate -- --mutations` runs all of them.
 */
import { assert, it } from "@effect/vitest"
import { scaled, testSeed } from "../../support/random-runs.ts"
import { tryMutation } from "./run-mutations.ts"

const NAMES = ["quorum-of-one", "answer-before-settled", "barrier-from-memory"].slice(0, scaled(1))

it.each(NAMES)("a checker catches the mutation %s", async (name) => {
  const { isCaught, text } = await tryMutation(name, { from: testSeed(), seeds: 100 })
  assert.isTrue(isCaught, text)
})
