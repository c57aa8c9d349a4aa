/**
 * Finds agents that differ in a setting that all agents should share [pure].
 *
 * Agents exchange and compare digests instead of values, because values may be long, and the status is visible to users
 * who may not describe configs. Agents that are waiting to restart with a changed file are skipped, because their
 * settings are about to change.
 */
import { hash } from "node:crypto"
import { type Settings, settingsTable } from "#core/config/settings.ts"
import { type Reporter } from "./agent-report.ts"
import { type StatusProblem } from "./overview.ts"

const SHARED = settingsTable.filter(({ isShared }) => isShared)
const DIGEST_CHARACTERS = 8

/** Returns the digests for an agent's report. */
export const sharedSettings = (settings: Settings): Readonly<Record<string, string>> =>
  Object.fromEntries(
    SHARED.map(({ name, field }) => [name, hash("sha256", String(settings[field])).slice(0, DIGEST_CHARACTERS)])
  )

/**
 * Compares each agent's settings with those of the majority. For an agent of another version, only the settings that it
 * reports are compared.
 */
export const settingProblems = (reports: ReadonlyArray<Reporter>): ReadonlyArray<StatusProblem> => {
  const holders = reports.flatMap(({ name, report: { topology } }) =>
    topology?.settings === undefined || topology.waiting === true ? [] : [{ agent: name, digests: topology.settings }]
  )
  const differences = SHARED.flatMap(({ name }) => {
    const told = holders.filter(({ digests }) => name in digests)
    const byValue = [...Map.groupBy(told, ({ digests }) => digests[name]).values()]
    const [most, ...others] = byValue.toSorted((left, right) => right.length - left.length)
    return others.flat().map(({ agent }) => ({ agent, name, other: most![0]!.agent }))
  })
  return [...Map.groupBy(differences, ({ agent }) => agent)].map(([agent, own]) => ({
    kind: "agent",
    name: agent,
    text: `differs from agent ${own[0]!.other} in ${own.map(({ name }) => name).join(", ")}`,
    why: "all agents should have the same value: run `meridian config` on each agent's machine to see where its value comes from",
    since: null
  }))
}
