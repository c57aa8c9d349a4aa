/**
 * Goal: a wrong setting is refused with its name, the value and the fix; right ones are taken; the table is consistent.
 * Method: wrong values of each kind first, then text and scalars, then the table against itself.
 */
import { assert, describe, it } from "vitest"
import { type BucketClass, classOfAll } from "#core/config/bucket-class.ts"
import { didYouMean, problemText, showValue } from "#core/config/problem.ts"
import { defaultSettings, parseSettings, settingsTable } from "#core/config/settings.ts"

const problemOf = (written: Record<string, unknown>): string => {
  const result = parseSettings(written)
  return result.ok ? "none" : result.problems.map(problemText).join("\n")
}

describe("settings", () => {
  it("refuse an unknown name with the likely one", () => {
    assert.strictEqual(
      problemOf({ "flush.intervall.ms": 5 }),
      'flush.intervall.ms: no such setting (did you mean "flush.interval.ms"?)'
    )
    assert.strictEqual(problemOf({ zzz: 5 }), "zzz: no such setting")
  })

  it("refuse what is no whole number, too small or too large, and say what to write", () => {
    const range = "write a whole number from 1 to 10000 (count; default 1)"
    assert.strictEqual(problemOf({ "num.partitions": "x" }), `num.partitions: "x" is not a whole number: ${range}`)
    assert.strictEqual(problemOf({ "num.partitions": 1.5 }), `num.partitions: 1.5 is not a whole number: ${range}`)
    assert.strictEqual(problemOf({ "num.partitions": null }), `num.partitions: null is not a whole number: ${range}`)
    assert.strictEqual(problemOf({ "num.partitions": true }), `num.partitions: true is not a whole number: ${range}`)
    assert.strictEqual(problemOf({ "num.partitions": 0 }), `num.partitions: 0 is too small: ${range}`)
    assert.strictEqual(problemOf({ "num.partitions": 10_001 }), `num.partitions: 10001 is too large: ${range}`)
  })

  it("refuse what is no boolean", () => {
    assert.strictEqual(
      problemOf({ "auto.create.topics.enable": "yes" }),
      'auto.create.topics.enable: "yes" is neither true nor false: write true or false'
    )
  })

  it("take known words in any case, and lists of them as text or as such", () => {
    const assignors = (written: unknown) => {
      const result = parseSettings({ "group.consumer.assignors": written })
      return result.ok ? result.settings.groupConsumerAssignors : result.problems.map(problemText).join("\n")
    }
    assert.deepStrictEqual(assignors("Range , uniform"), ["range", "uniform"])
    assert.deepStrictEqual(assignors(["range"]), ["range"])
    for (const wrong of ["", "range,range", "sticky", [], 5, null]) {
      assert.match(
        String(assignors(wrong)),
        /^group\.consumer\.assignors: .* write one or more of uniform, range, each once/
      )
    }
    assert.strictEqual(
      problemOf({ "group.consumer.migration.policy": "always" }),
      'group.consumer.migration.policy: "always" is not known: write one of disabled, upgrade, downgrade, bidirectional (default bidirectional)'
    )
  })

  it("report all problems together", () => {
    const result = parseSettings({ nope: 1, "num.partitions": 0, "cache.bytes": "big" })
    assert.isFalse(result.ok)
    assert.deepStrictEqual(result.ok ? [] : result.problems.map((problem) => problem.path), [
      "nope",
      "num.partitions",
      "cache.bytes"
    ])
  })

  it("refuse values that contradict each other", () => {
    assert.match(
      problemOf({ "request.bytes.in.flight": 1_048_576 }),
      /^request\.bytes\.in\.flight: .*at least 16777216$/
    )
    assert.match(problemOf({ "fetch.max.bytes": 67_108_864, "fetch.bytes.in.flight": 1_048_576 }), /^fetch\.bytes/)
    assert.match(problemOf({ "fetch.max.bytes": 8_388_609 }), /at least 33554436$/)
    assert.match(problemOf({ "bucket.read.hedge.ms": 5_000 }), /^bucket\.read\.hedge\.ms: 5000 is not less than/)
  })

  it("refuse an erasure deadline that garbage collection cannot meet, and raise its default instead", () => {
    assert.match(
      problemOf({ "storage.erasure.deadline.ms": 86_400_000 }),
      /lower those, or raise it to at least 180000000$/
    )
    const days = (written) => parseSettings(written).settings.erasureDeadlineMs / 86_400_000
    assert.deepEqual([days({}), days({ "storage.free.delay.ms": 30 * 86_400_000 })], [14, 60])
  })

  it("take numbers, booleans and text alike", () => {
    const result = parseSettings({
      "num.partitions": "12",
      "auto.create.topics.enable": "false",
      "flush.interval.ms": 0
    })
    assert.isTrue(result.ok)
    if (!result.ok) return
    assert.strictEqual(result.settings.numPartitions, 12)
    assert.isFalse(result.settings.autoCreateTopics)
    assert.strictEqual(result.settings.flushIntervalMs, 0)
    assert.strictEqual(result.settings.cacheBytes, defaultSettings.cacheBytes)
  })

  it("of the flush policy follow the class of buckets; an interval that is written alone sets the budget too", () => {
    const flushOf = (bucketClass: BucketClass, written: Record<string, unknown> = {}) => {
      const result = parseSettings(written, bucketClass)
      assert.isTrue(result.ok)
      return result.ok ? [result.settings.flushIntervalMs, result.settings.putBudgetPerSecond] : []
    }
    assert.deepStrictEqual(flushOf("regional"), [250, 4])
    assert.deepStrictEqual(flushOf("express"), [25, 40])
    assert.deepStrictEqual(flushOf("local"), [250, 0])
    assert.deepStrictEqual(flushOf("regional", { "flush.interval.ms": 30 }), [30, 34])
    assert.deepStrictEqual(flushOf("regional", { "flush.interval.ms": 0 }), [0, 0])
    assert.deepStrictEqual(flushOf("regional", { "flush.interval.ms": 30, "put.budget.per.second": 2 }), [30, 2])
    assert.deepStrictEqual(flushOf("regional", { "put.budget.per.second": 0 }), [250, 0])
    assert.deepStrictEqual(flushOf("local", { "flush.interval.ms": 30 }), [30, 0])
    assert.strictEqual(
      problemOf({ "put.budget.per.second": "0.5" }),
      'put.budget.per.second: "0.5" is not a whole number: write a whole number from 0 to 10000 (count; default 0)'
    )
  })

  it("have names that differ, units in the names of times and sizes, and defaults that are valid", () => {
    assert.strictEqual(new Set(settingsTable.map((setting) => setting.name)).size, settingsTable.length)
    for (const setting of settingsTable) {
      if (setting.type === "integer" && setting.unit === "ms") assert.match(setting.name, /\.ms$/)
      if (setting.type === "integer" && setting.unit === "bytes") assert.match(setting.name, /bytes|size$/)
    }
    const written = Object.fromEntries(settingsTable.map((setting) => [setting.name, setting.defaultValue]))
    assert.deepStrictEqual(parseSettings(written), { ok: true, settings: { ...defaultSettings, hasAclMode: true } })
  })
})

describe("the class of a set of buckets", () => {
  it("is that of its dearest bucket", () => {
    assert.strictEqual(classOfAll(["express", "regional", "local"]), "regional")
    assert.strictEqual(classOfAll(["local", "express"]), "express")
    assert.strictEqual(classOfAll(["local"]), "local")
    assert.strictEqual(classOfAll([]), "local")
  })
})

describe("problems", () => {
  it("cut long values and show missing ones", () => {
    assert.strictEqual(showValue(undefined), "nothing")
    assert.isBelow(showValue("x".repeat(10_000)).length, 100)
  })

  it("suggest a close name only", () => {
    assert.strictEqual(didYouMean("regoin", ["region", "zone"]), ' (did you mean "region"?)')
    assert.strictEqual(didYouMean("REGION", ["region"]), ' (did you mean "region"?)')
    assert.strictEqual(didYouMean("bucket", ["region", "zone"]), "")
    assert.strictEqual(didYouMean("", []), "")
  })
})
