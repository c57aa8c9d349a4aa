/**
 * An amplifier is an edit that makes a rare situation frequent, or removes a redundant guard, so that most seeds catch a
 * mutation [pure].
 *
 * Amplifiers must break no guarantee by themselves. mutant.ts verifies that with the seed that has caught the mutation.
 */
import type { Schedule } from "../faults/fault.ts"
import type { Scenario } from "../faults/scenario.ts"
import type { Plan } from "../plan.ts"
import { type Edit } from "./mutation.ts"

const PLAN = "test/simulation/plan.ts"

export const amplifier = (edit: Edit): Edit => ({ ...edit, isAmplifier: true })

/** Replaces options of the mutation's scenario. */
export const withScenario = (options: Partial<Scenario>): Edit =>
  amplifier({ file: PLAN, find: "SCENARIOS[name]", replace: `{ ...SCENARIOS[name], ...${JSON.stringify(options)} }` })

/** Replaces the seed's schedule of faults. */
export const withOnlyFaults = (...schedule: Schedule): Edit =>
  amplifier({
    file: "test/simulation/simulation.ts",
    find: "makePlan(options.seed, options.scenario)",
    replace: `{ ...makePlan(options.seed, options.scenario), schedule: ${JSON.stringify(schedule)} }`
  })

export const WITHOUT_FAULTS = withOnlyFaults()

/** The timing of a fault that lasts until the simulation heals all faults. */
export const THROUGHOUT = { atMs: 0, durationMs: 3_600_000 } as const

/** Replaces options of all producers of the general workload. */
export const withProducers = (options: Partial<Plan["producers"][number]>): Edit =>
  amplifier({
    file: PLAN,
    find: "mayShareId: source !== undefined",
    replace: `mayShareId: source !== undefined, ...${JSON.stringify(options)}`
  })

/** Agents ignore the rows in the sequencer's updates, so they lag until they read the database. */
export const AGENTS_LAG = amplifier({
  file: "core/log/tail/log-tail.ts",
  find: "    this.applyRows(rows)\n    this.keepAhead(rows)\n    this.noteTailSeq(tailSeq)\n",
  replace: ""
})

/** Three segments in sixteen fail after their PUTs, before their commands are sent. */
export const SEGMENTS_FAIL = amplifier({
  file: "core/produce/segment-lane.ts",
  find: "submit } = yield* write\n",
  replace:
    'submit } = yield* (/[0-2]$/.test(address.segmentId) ? Effect.fail(notCommitted("an injected fault")) : write)\n'
})

/** Removes the check after a flush's writes, which would repair or block most faults of those writes. */
export const WITHOUT_FLUSH_CHECK: Edit = amplifier({
  file: "core/log/upkeep/window-flusher.ts",
  find: "    yield* this.secureWrites(flush)\n",
  replace: ""
})
