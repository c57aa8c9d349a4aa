/**
 * Goal: nobody adds a command or a feature to the product without deciding how `swarm` exercises it.
 * Method: the registry is compared with the product's own definitions. Only a run shows what is really exercised.
 */
import { assert, it } from "vitest"
import { DYNAMIC_CONFIGS } from "#core/config/broker-config.ts"
import { topicConfigByName } from "#core/config/topic-config.ts"
import { collectKinds } from "#core/log/features/registry.ts"
import { meridian } from "../../../bin/commands/root-command.ts"
import { DRAWS } from "../faults/generate.ts"
import { COMMANDS, CONFIGS, EFFECTS, FAULTS, FEATURE_NAMES, FEATURES } from "./registry.ts"

const assertRegistered = (table: object, names: Iterable<string>): void =>
  assert.deepEqual(Object.keys(table).sort(), [...new Set(names)].sort(), "update test/simulation/swarm/registry.ts")

const commandsBelow = ({ name, subcommands }): ReadonlyArray<string> => {
  const below = subcommands.flatMap(({ commands }) => commands.flatMap(commandsBelow))
  return below.length === 0 ? [name] : below.map((words) => `${name} ${words}`)
}

it("registers every command of the program", () =>
  assertRegistered(
    COMMANDS,
    meridian.subcommands.flatMap(({ commands }) => commands.flatMap(commandsBelow))
  ))

it("registers every config that Meridian adds to Kafka's", () => {
  const names = [...topicConfigByName.keys(), ...DYNAMIC_CONFIGS.map(({ name }) => name)]
  assertRegistered(
    CONFIGS,
    names.filter((name) => name.startsWith("meridian."))
  )
})

it("registers every kind of log effect", () => assertRegistered(EFFECTS, Object.keys(collectKinds("effects"))))

it("registers every fault of the simulation", () => assertRegistered(FAULTS, Object.keys(DRAWS)))

it("refers only to features that a seed can draw", () => {
  const uses = [COMMANDS, CONFIGS, EFFECTS, FAULTS].flatMap((table) => Object.values(table))
  assert.includeMembers(
    [...FEATURE_NAMES, "always"],
    uses.filter((use) => typeof use === "string")
  )
  for (const [index, feature] of FEATURE_NAMES.entries())
    assert.includeMembers<string>(FEATURE_NAMES.slice(0, index), [...FEATURES[feature].needs], feature)
})
