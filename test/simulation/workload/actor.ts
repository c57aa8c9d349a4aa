/** What every actor of the workload has: a client, its own random numbers, the checkers, and a signal to stop. */
import { Cause, Effect } from "effect"
import { type Acknowledgements } from "../checkers/acknowledgements.ts"
import { type Reads } from "../checkers/reads.ts"
import { type Truth } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Prng } from "../engine/prng.ts"
import { type World } from "../engine/world.ts"
import { type Links } from "../network/links.ts"
import { type SimClient } from "./client.ts"

/** The part of an actor that sends requests. It knows no checker. */
export interface User {
  readonly name: string
  readonly world: World
  readonly client: SimClient
  readonly random: Prng
}

export interface Actor extends User {
  readonly links: Links
  readonly truth: Truth
  readonly acknowledgements: Acknowledgements
  readonly reads: Reads
  /** Once this is true, the actor starts no new operations, but completes those in progress. */
  readonly isOver: () => boolean
}

/** The range of the backoff before a retry. */
export const RETRY_MS_MIN = 20
export const RETRY_MS_MAX = 200

/** Fails the simulation if the actor throws. Anything other than `CheckFailed` counts as a bug in the simulation. */
export const guarded = (actor: Pick<Actor, "name" | "world">, effect: Effect.Effect<void>): Effect.Effect<void> =>
  Effect.onExit(effect, (exit) =>
    Effect.sync(() => {
      if (exit._tag === "Success" || Cause.hasInterruptsOnly(exit.cause)) return
      const thrown = Cause.squash(exit.cause)
      if (thrown instanceof CheckFailed) actor.world.fail(thrown.check, thrown.message, thrown.facts)
      else actor.world.fail("simulator", `${actor.name} threw: ${Cause.pretty(exit.cause)}`)
    })
  )
