/** Goal: a cluster remembers that it enforces ACLs, even if it stores none. Method: agents that join with other settings. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { make as makeMetadata } from "#backends/metadata/memory.ts"
import { make as makeBucket } from "#backends/object/memory.ts"
import { untilEffect } from "../../support/until.ts"
import { REGIONS, settingsOf, startAgent } from "../cluster.ts"

it.live("an agent without acl.mode starts only after a production agent has stated another mode than enforce", () =>
  Effect.gen(function* () {
    const metadata = yield* makeMetadata
    const stores = REGIONS.map((name) => ({ name, region: name, zone: name, store: makeBucket({ bucket: name }) }))
    const start = (name, settings, agentGroup?) =>
      startAgent({ name, region: REGIONS[0], settings: settingsOf(settings), metadata, stores, agentGroup })
    const { log } = yield* start("enforcing", { "acl.mode": "enforce" })
    const recorded = () => log.state.configsOf({ type: "broker", name: "access" }).get("acl.mode")
    yield* untilEffect("the mode is recorded", () => recorded() === "enforce")
    const grouped = yield* start("grouped", { "acl.mode": "off" }, { name: "reports", isReadOnly: false })
    yield* grouped.log.barrier
    const { message } = yield* Effect.flip(start("unstated", {}))
    assert.match(message, /may have been enforcing ACLs: add `acl.mode: enforce`.*`acl.mode: off`/)
    yield* start("open", { "acl.mode": "off" })
    yield* untilEffect("the record is removed", () => recorded() === undefined)
    yield* start("unstated", {})
  })
)
