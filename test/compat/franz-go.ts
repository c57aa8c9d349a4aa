/**
 * Scenarios for franz-go and its admin client kadm, which use the newest API versions
 * (test/peers/franz-go/scenarios.go).
 */
import { franzGoScenario } from "../peers/franz-go/franz-go.ts"
import { type Scenario } from "./scenario.ts"

const deadlineMs = 150_000
const regions = 3

const scenario = (program: string, name: string, more: Partial<Scenario> = {}): Scenario => ({
  client: "franz-go",
  name,
  needs: ["franz-go"],
  ...more,
  run: async (place) => {
    const bootstrap = Array.from({ length: regions }, (_, region) => place.bootstrap(region))
    await franzGoScenario({ name: program, prefix: place.named("go"), bootstrap, deadlineMs })
  }
})

export const franzGoScenarios: readonly Scenario[] = [
  scenario("cooperative", "cooperative-sticky members join, keep most of what they had, and leave", { isBrief: true }),
  scenario("new-protocol", "members of the new protocol do the same"),
  scenario("admin", "kadm commits offsets for a group, tells its lag, and deletes it", { isBrief: true })
]
