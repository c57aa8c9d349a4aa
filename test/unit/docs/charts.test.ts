/**
 * Goal: the charts in docs/images show the figures of docs/benchmarks.md.
 * Method: the charts are rendered again and compared with the files. With MERIDIAN_WRITE_DOCS=1 the files are written first.
 */
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { renderCharts, saveCharts } from "../../bench/charts/charts.ts"
import { parseTable } from "../../bench/charts/markdown-table.ts"

describe("the charts", () => {
  it("show the figures of the page's tables", () => {
    if (process.env["MERIDIAN_WRITE_DOCS"] !== undefined) saveCharts()
    for (const { file, svg } of renderCharts()) {
      const message = `${file.pathname} is outdated: run this test with MERIDIAN_WRITE_DOCS=1`
      assert.strictEqual(readFileSync(file, "utf8"), svg, message)
    }
  })
})

describe("a table of figures", () => {
  const page = `# No table

## Rates

| tool | value | range | list |
|---|---|---|---|
| \`a\` | 0.7 s (1.2) | 13,000 to 17,200 | 1, 2 and 3 |
`
  const table = parseTable(page, "Rates")

  it("has values and ranges", () => {
    assert.deepEqual(table("a", "value"), { low: 0.7, high: 0.7, text: "0.7 s" })
    assert.deepEqual(table("a", "range"), { low: 13_000, high: 17_200, text: "13,000 to 17,200" })
  })

  it("rejects a lookup that does not lead to one figure", () => {
    assert.throws(() => parseTable(page, "No table"), /no table/)
    assert.throws(() => table("b", "value"), /no row "b"/)
    assert.throws(() => table("a", "median"), /no column "median"/)
    assert.throws(() => table("a", "list"), /neither one value nor one range/)
  })
})
