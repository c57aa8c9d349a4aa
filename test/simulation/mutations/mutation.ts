/**
 * A mutation breaks the product in one place, on purpose: a run of the simulation on it must fail, by the checker that is
 * named. So it is known that the checkers bite.
 *
 * Each is data: a text that occurs exactly once in a file, and what stands there instead. Where the product changes and the
 * text is no longer there, the run says so, and the mutation must follow.
 */
import type { CheckName } from "../engine/check-failed.ts"
import type { ScenarioName } from "../faults/scenarios.ts"
import type { SwarmPlan } from "../swarm/plan.ts"
import type { Feature } from "../swarm/registry.ts"

/** A mutation survives if this many seeds pass. */
export const SEEDS_MAX = 400

export interface Edit {
  readonly file: string
  /** Occurs exactly once. */
  readonly find: string
  readonly replace: string
  /** The edit is not a bug. It only helps the seeds to reach the bug (amplifiers.ts). */
  readonly isAmplifier?: true
}

export interface Mutation {
  readonly name: string
  /** What the product does wrong. */
  readonly doc: string
  /** Of the product; where two checkers watch the same promise, also of the first of them, which then makes the same mistake. */
  readonly edits: ReadonlyArray<Edit>
  readonly scenario: ScenarioName
  /** The search runs only the seeds of `swarm` that draw these features and few others, whatever the product does. */
  readonly features?: ReadonlyArray<Feature>
  /** The search also skips the seeds whose plan does not suit the mutation. It applies together with `features`. */
  readonly suits?: (plan: SwarmPlan) => boolean
  /** One of these checkers fails first: which one may depend on the seed. */
  readonly caughtBy: ReadonlyArray<CheckName>
}
