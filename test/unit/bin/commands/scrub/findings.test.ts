// Goal: however much one bucket lacks, what others lack is named as well, and nobody takes what is named for all.
import { assert, describe, it } from "vitest"
import { ScrubFindings, reportOf } from "../../../../../bin/commands/scrub/report.ts"
import { programLimits } from "../../../../../bin/limits.ts"

const MAX = programLimits.scrubFindingsLogged

const findingsOf = (counts: Readonly<Record<string, number>>): ScrubFindings => {
  const findings = new ScrubFindings()
  for (const [bucket, count] of Object.entries(counts)) {
    for (let number = 0; number < count; number++) {
      findings.add({ kind: "missing", bucket, key: `s${number}`, outcome: undefined })
    }
  }
  return findings
}

const namedOf = (findings: ScrubFindings): Record<string, number> => {
  const counts: Record<string, number> = {}
  for (const { bucket } of findings.named()) counts[bucket] = (counts[bucket] ?? 0) + 1
  return counts
}

describe("findings of a scrub", () => {
  it("are all named where they are few", () => {
    const findings = findingsOf({ a: 3, b: 1 })
    assert.deepStrictEqual(namedOf(findings), { a: 3, b: 1 })
    assert.strictEqual(findings.unnamed, 0)
  })

  it("are shared between the buckets where they are many", () => {
    const findings = findingsOf({ a: 10 * MAX, b: 3, c: MAX })
    assert.deepStrictEqual(namedOf(findings), { a: (MAX - 2) / 2, b: 3, c: (MAX - 4) / 2 })
    assert.strictEqual(findings.unnamed, 10 * MAX + 3)
  })

  it("say in the report how many are not named", () => {
    const text = reportOf({
      flags: { dryRun: true, deep: false },
      report: { sets: [], foreign: [], isListed: true },
      buckets: [],
      findings: { unresolved: findingsOf({ a: MAX + 7 }), repaired: findingsOf({}) }
    })
    assert.include(text, `missing: s${MAX - 1} in bucket a\n… and 7 more\n`)
  })
})
