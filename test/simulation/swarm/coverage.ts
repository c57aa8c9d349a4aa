/** Records what a seed has really exercised, and reports what a whole run has not [pure]. */
import { COMMANDS, CONFIGS, EFFECTS, FAULTS, type Feature, FEATURE_NAMES, FEATURES, OTHER_GAPS } from "./registry.ts"

export interface SwarmReport {
  readonly pairs: ReadonlyArray<string>
  /** The commands that have succeeded, and the kinds of effect in the log. */
  readonly used: ReadonlyArray<string>
  readonly violations: ReadonlyArray<{ readonly kind: string; readonly facts: string }>
}

const PAIRS = FEATURE_NAMES.flatMap((one, index) =>
  FEATURE_NAMES.slice(index + 1).map((other) => [one, other] as const)
)
const pairText = (pair: readonly [Feature, Feature]): string => pair.join(" + ")

export class Coverage {
  readonly used = new Set<string>()
  readonly #topicsOf = new Map<Feature, Set<string>>()

  /** Call this when a feature has had an effect. A refused request counts only if it is a mistake. */
  observe(feature: Feature, topic = ""): void {
    this.#topicsOf.set(feature, (this.#topicsOf.get(feature) ?? new Set<string>()).add(topic))
  }

  /** Returns the features that have affected the topic or the whole cluster, in the order of their first use. */
  featuresOf(topic: string): ReadonlyArray<Feature> {
    return [...this.#topicsOf].flatMap(([feature, topics]) =>
      FEATURES[feature].scope === "cluster" || topics.has(topic) ? [feature] : []
    )
  }

  pairs(): ReadonlyArray<string> {
    return PAIRS.filter((pair) => {
      const [one, other] = pair.map((feature) => this.#topicsOf.get(feature))
      if (one === undefined || other === undefined) return false
      return pair.some((feature) => FEATURES[feature].scope === "cluster") || !one.isDisjointFrom(other)
    }).map(pairText)
  }
}

const SEEDS_SHOWN = 8
const UNCOVERED_PAIRS = "uncovered pairs"
const UNUSED_COMMANDS = "commands that never succeeded"
const UNUSED_EFFECTS = "log effects that never occurred"

export class SwarmTotals {
  readonly #pairs = new Set<string>()
  readonly #used = new Set<string>()
  readonly #seedsOf = new Map<string, Set<number>>()

  add(seed: number, { pairs, used, violations }: SwarmReport): void {
    for (const pair of pairs) this.#pairs.add(pair)
    for (const name of used) this.#used.add(name)
    for (const { kind } of violations) this.#seedsOf.set(kind, (this.#seedsOf.get(kind) ?? new Set<number>()).add(seed))
  }

  text(): string {
    const uncovered = Map.groupBy(
      PAIRS.filter((pair) => !this.#pairs.has(pairText(pair))),
      ([one]) => one
    )
    return [
      `swarm: ${this.#pairs.size} of ${PAIRS.length} pairs of features were exercised\n`,
      section(
        UNCOVERED_PAIRS,
        Array.from(uncovered, ([one, pairs]) => `${one} + ${pairs.map(([, other]) => other).join(", ")}`)
      ),
      section(UNUSED_COMMANDS, this.#unused(COMMANDS)),
      section(UNUSED_EFFECTS, this.#unused(EFFECTS)),
      section("not simulated", gapLines()),
      section(
        "broken promises, by number of seeds",
        Array.from(
          this.#seedsOf,
          ([kind, seeds]) => `${seeds.size} ${kind} (seeds ${[...seeds].slice(0, SEEDS_SHOWN).join(", ")})`
        )
      )
    ].join("")
  }

  #unused(table: object): ReadonlyArray<string> {
    return Object.entries(table).flatMap(([name, use]) =>
      typeof use === "string" && !this.#used.has(name) ? [name] : []
    )
  }
}

/**
 * Reads the output of `SwarmTotals`, and returns the pairs, commands and effects that no seed has exercised. Returns
 * undefined if the list of pairs is missing or incomplete.
 */
export const parseUncovered = (output: string): ReadonlyArray<string> | undefined => {
  const [, covered, all] = /^swarm: (\d+) of (\d+) pairs /m.exec(output) ?? []
  const pairs = parseSection(output, UNCOVERED_PAIRS).flatMap((line) => {
    const [one, others = ""] = line.split(" + ")
    return others.split(", ").map((other) => `${one} + ${other}`)
  })
  if (pairs.length !== Number(all) - Number(covered)) return undefined
  return [...pairs, ...parseSection(output, UNUSED_COMMANDS), ...parseSection(output, UNUSED_EFFECTS)]
}

const parseSection = (output: string, heading: string): ReadonlyArray<string> => {
  const [, lines = ""] = new RegExp(`^${heading}:\n((?: {2}.*\n)+)`, "m").exec(output) ?? []
  return Array.from(lines.matchAll(/\S.*/g), ([line]) => line)
}

const gapLines = (): ReadonlyArray<string> => {
  const gaps = [COMMANDS, CONFIGS, EFFECTS, FAULTS, OTHER_GAPS]
    .flatMap((table) => Object.entries(table))
    .flatMap(([name, use]) => (typeof use === "string" ? [] : [{ name, why: use.notSimulated }]))
  return Array.from(
    Map.groupBy(gaps, ({ why }) => why),
    ([why, own]) => `${why}: ${own.map(({ name }) => name).join(", ")}`
  )
}

const section = (heading: string, lines: ReadonlyArray<string>): string =>
  lines.length === 0 ? "" : `${heading}:\n${lines.map((line) => `  ${line}\n`).join("")}`
