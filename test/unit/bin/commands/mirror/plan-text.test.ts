/** Goal: the output of `mirror plan` stays readable for a large migration, and its commands are never incomplete. */
import { assert, it } from "vitest"
import { planText } from "../../../../../bin/commands/mirror/plan-text.ts"
import { samplePlan } from "../../../../samples/status-documents.ts"

it("fits 2,000 topics and 200 applications into 120 lines", () => {
  const lines = planText(samplePlan(2_000), { verbose: false }).split("\n")
  assert.isAtMost(lines.length, 120)
  assert.isAtMost(Math.max(...lines.map(({ length }) => length)), 160)
  assert.include(lines, "      meridian mirror promote old --topic TOPIC  # --verbose names all 1000 topics")
})

it("names every topic of a step in its command with --verbose", () => {
  const command = /meridian mirror promote old.*/.exec(planText(samplePlan(40), { verbose: true }))![0]
  assert.lengthOf(command.split(" --topic "), 21)
})
