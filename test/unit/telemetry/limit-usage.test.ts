/** Tests how an agent samples the usage of its limits, and that docs/reference/limits.md lists all of them. */
import { readFileSync, writeFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { CAPACITY_LIMITS } from "#core/telemetry/capacity-limits.ts"
import { LimitUsages } from "#core/telemetry/limit-usage.ts"
import { LIMIT_TEXTS } from "./limit-texts.ts"

const sampled = (name: string, values: ReadonlyArray<number | undefined>, isSequencer = true): LimitUsages => {
  const usages = new LimitUsages()
  const left = [...values]
  usages.track(name, () => left.shift())
  for (let count = 0; count < values.length; count++) usages.sample(isSequencer)
  return usages
}

describe("the usage of a limit", () => {
  it("is the average of the last minute if it fluctuates", () => {
    const values = [...Array(100).fill(1), ...Array(45).fill(0)]
    assert.deepStrictEqual(sampled("agent_thread", values).ratios(), { agent_thread: 0.25 })
  })

  it("is the latest value otherwise", () => {
    assert.deepStrictEqual(sampled("groups", [0.1, 0.3]).ratios(), { groups: 0.3 })
  })

  it("is unknown before the first sample, and after a reading has failed", () => {
    for (const values of [[], [0.5, undefined], [0.5, Number.NaN]]) assert.isEmpty(sampled("memory", values).ratios())
  })

  it("is reported for the cluster only while the agent is the sequencer", () => {
    const usages = new LimitUsages()
    usages.track("groups", () => 0.5)
    usages.track("memory", () => 0.2)
    usages.sample(true)
    assert.deepStrictEqual(usages.ratios(), { groups: 0.5, memory: 0.2 })
    usages.sample(false)
    assert.deepStrictEqual(usages.ratios(), { memory: 0.2 })
  })
})

describe("a limit that slows clients", () => {
  const isSaturatedAfter = (
    name: string,
    ...phases: ReadonlyArray<readonly [seconds: number, usage: number]>
  ): boolean =>
    sampled(
      name,
      phases.flatMap(([seconds, usage]) => Array(seconds).fill(usage))
    ).saturated.has(name)

  it("is saturated if it stays reached, and not by a burst or by a high usage below it", () => {
    assert.isTrue(isSaturatedAfter("fetch_memory", [45, 1]))
    assert.isFalse(isSaturatedAfter("fetch_memory", [44, 1]))
    assert.isFalse(isSaturatedAfter("fetch_memory", [20, 5], [20, 0], [20, 5]))
    assert.isFalse(isSaturatedAfter("fetch_memory", [600, 0.85]))
  })

  it("stays saturated during a short pause", () => {
    assert.isTrue(isSaturatedAfter("commands", [60, 1], [30, 0]))
    assert.isFalse(isSaturatedAfter("commands", [60, 1], [31, 0]))
  })

  it("is the only kind that can be saturated", () => {
    assert.isFalse(isSaturatedAfter("merge_capacity", [60, 1]))
  })
})

it("docs/reference/limits.md has the table of limits", () => {
  const rows = Object.entries(CAPACITY_LIMITS).map(([name, { title, fix }]) => {
    const { value, effect } = LIMIT_TEXTS[name]
    const code = fix.replaceAll(/--roles \w+|max_connections|\w+(?:\.\w+)+/g, "`$&`")
    return `| \`${name}\` | ${title} | ${value} | ${effect} | ${code[0]!.toUpperCase()}${code.slice(1)} |\n`
  })
  const table = `| \`limit\` | resource | value | at the limit | fix |\n|---|---|---|---|---|\n${rows.join("")}`
  const file = new URL("../../../docs/reference/limits.md", import.meta.url)
  const present = readFileSync(file, "utf8")
  const made = present.replace(/(?<=<!-- limits -->\n)[^]*?(?=<!-- \/limits -->)/, () => table)
  assert.include(made, table)
  if (process.env["MERIDIAN_WRITE_DOCS"] !== undefined) writeFileSync(file, made)
  else
    assert.strictEqual(present, made, "docs/reference/limits.md is outdated: run this test with MERIDIAN_WRITE_DOCS=1")
})
