/** The part of the metadata store's contract that needs control of the database's clock. */
import { assert, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { agentOf, type Store } from "./rows.ts"

interface StoreWithClock {
  readonly store: Store
  /** Sets the database's clock back by a minute, or moves every expiry time forward by a minute. */
  readonly setClockBack: Effect.Effect<unknown>
}

export const clockContract = (name: string, make: Effect.Effect<StoreWithClock, unknown, Scope.Scope>): void =>
  it.effect(`${name}: an ended membership does not return when the database's clock is set back`, () =>
    Effect.gen(function* () {
      const { store, setClockBack } = yield* make
      const ttlMs = 300_000
      const [fenced, left, live] = [agentOf("fenced", 1), agentOf("left", 2), agentOf("live", 3)]
      for (const agent of [fenced, left, live]) yield* store.register(agent, ttlMs)
      yield* store.renew((yield* store.agentNamed("fenced"))!, 0)
      yield* store.deregister(left)
      yield* store.register(agentOf("new address", 4), 0)
      for (const session of [5, 6]) yield* store.register(agentOf("known address", session), 0)
      yield* setClockBack
      assert.deepEqual(
        (yield* store.agents).map((agent) => agent.name),
        ["live"]
      )
    })
  )
