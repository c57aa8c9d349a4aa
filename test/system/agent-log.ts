/**
 * Checks that the agents log no errors and no floods of warnings during a fault.
 *
 * An error means that an operator has to act, so a fault that heals by itself must log none. A warning must be logged
 * once, not at every retry. The same warning about a different agent, server or bucket is counted separately.
 */
import { strict as assert } from "node:assert"

/** The limit per agent and fault: one warning when the problem starts, and one more if it recurs. */
const sameWarningsMax = 2

export interface Warning {
  readonly level: "warn" | "error"
  /** Identifies the warning: the agent that logged it, the event, and the agent, server or bucket that it is about. */
  readonly what: string
  readonly line: string
}

export function warningsOf(log: string): Warning[] {
  return log.split("\n").flatMap((line): Warning[] => {
    const [, agent, level, rest = ""] = /^(\S+) \| [\d:.]+ (warn|error) +(.*)$/.exec(line) ?? []
    if (agent === undefined) return []
    // Agents of older versions log no event name.
    const event = / eventName=(\S+)/.exec(rest)?.[1] ?? rest.split(/ \w+=/, 1)[0]
    const [, whom = ""] = / (?:other|server|bucket)=(\S+)/.exec(rest) ?? []
    return [
      {
        level: level === "error" ? "error" : "warn",
        what: `${agent}: ${event}${whom === "" ? "" : ` (${whom})`}`,
        line
      }
    ]
  })
}

/** Asserts that the log has no errors and no excessively repeated warning. Returns the number of warnings. */
export function requireQuiet(log: string): number {
  const warnings = warningsOf(log)
  const [error] = warnings.filter(({ level }) => level === "error")
  assert.equal(error, undefined, `nobody has to act, and yet there is an error: ${error?.what}`)
  for (const [what, same] of Map.groupBy(warnings, (warning) => warning.what)) {
    const lines = same.map(({ line }) => `\n  ${line}`).join("")
    assert(same.length <= sameWarningsMax, `told ${same.length} times within one fault: ${what}${lines}`)
  }
  return warnings.length
}
