/** Goal: an address keeps its node id. Method: agents register addresses in a database in memory, on a test clock. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import * as Memory from "#backends/metadata/memory.ts"
import { type AgentRegistration } from "#core/ports/metadata-store.ts"
import { registerAddress } from "#regions/broker-ids.ts"

const ADDRESS = { clientsOf: "west", protocol: "PLAINTEXT", host: "east-1", port: 9093 } as const

const registrationOf = (session: string) => ({
  name: "east-1",
  session: session.repeat(32),
  region: "east",
  zone: "east-a",
  host: "east-1",
  port: 9092,
  peerHost: "east-1",
  peerPort: 9192
})

it.effect("a restarted agent gets the node id of its address after the database's clock was set back", () =>
  Effect.gen(function* () {
    const store = yield* Memory.make
    yield* TestClock.setTime(60_000)
    // An older version wrote the current time as the row's expiry, which a TTL of 1 ms imitates.
    const older = { ...store, register: (row: AgentRegistration) => store.register(row, 1) }
    const before = yield* registerAddress(older, registrationOf("a"), ADDRESS)
    yield* TestClock.setTime(55_000)
    assert.deepEqual(yield* registerAddress(store, registrationOf("b"), ADDRESS), before)
  })
)
