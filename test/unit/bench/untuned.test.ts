/**
 * Goal: the benchmark `untuned` notices missing records, computes its figures correctly, and can draw its own table.
 * Method: pure functions with constructed results.
 */
import { assert, it } from "vitest"
import { untunedChart } from "../../bench/charts/charts.ts"
import { CASES, TABLE_HEADING } from "../../bench/untuned/cases.ts"
import { deliveryProblem, figureOf } from "../../bench/untuned/measure.ts"
import { resultTable } from "../../bench/untuned/table.ts"
import { valueOf } from "../../peers/untuned-clients/untuned-clients.ts"

const valuesOf = (...numbers: ReadonlyArray<number>): Array<Buffer> => numbers.map((each) => Buffer.from(valueOf(each)))

it("accepts records in any order, and reports a missing, duplicated or damaged one", () => {
  assert.isUndefined(deliveryProblem(valuesOf(2, 0, 1), 3))
  assert.include(deliveryProblem(valuesOf(0, 2), 3), "1 acknowledged records are missing")
  assert.include(deliveryProblem(valuesOf(0, 1, 1), 3), "record 1 is duplicated")
  assert.include(deliveryProblem([valuesOf(0)[0]!.subarray(0, 999)], 1), "damaged")
})

it("ignores a slow start, and counts whole bursts of acknowledgements", () => {
  // The first burst of 10 records takes a second, and each later one 250 ms.
  const timings = Array.from({ length: 300 }, (_, index) => {
    const acknowledgedMs = 1_000 + Math.floor(index / 10) * 250
    return { sentMs: index < 10 ? 0 : acknowledgedMs - 250, acknowledgedMs }
  })
  assert.closeTo(figureOf("records/s", timings), 40, 1e-9)
  assert.closeTo(figureOf("transactions/s", timings), 4, 1e-9)
  assert.strictEqual(figureOf("median ms", timings), 250)
})

it("judges a rate and a latency by their targets, and draws the chart from its table", () => {
  const results = new Map(CASES.map((each) => [each, { stretched: 1_200, home: 140, remote: 70.25 }]))
  const table = resultTable(results, ["stretched", "home", "remote"])
  assert.match(table, /Java, 3 partitions.*\| NO +\|/)
  assert.match(table, /median ms.*\| yes \|/)
  const [java] = untunedChart(`# ${TABLE_HEADING}\n\n${table}`).groups
  assert.deepStrictEqual(
    java!.bars.map(({ figure }) => figure.high),
    [140, 70.3, 1_200, 3_692]
  )
})
