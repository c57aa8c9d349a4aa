/** Files that 0.4.0 accepted keep their values, or get a message with the cause. The expected values are those of 0.4.0. */
import { assert, describe, it } from "@effect/vitest"
import { parseYaml } from "#regions/topology/yaml-text.ts"

describe("YAML", () => {
  it.each([
    ["a: 16_777_216 # bytes", { a: 16_777_216 }],
    ["a: { b: -1_000, c: [1_000.5,2_000] }\r\n", { a: { b: -1000, c: [1000.5, 2000] } }],
    ["a: 012345678901\n007: [01, 0, 0.5, 10]", { a: "012345678901", "007": ["01", 0, 0.5, 10] }],
    [`a: "1_000"\nb: '007'\nc: "x 1_000 007 y"`, { a: "1_000", b: "007", c: "x 1_000 007 y" }],
    ["a: 1_000, 007, x\nb: |\n  007\n  1_000\n", { a: "1_000, 007, x", b: "007\n1_000\n" }],
    ["a: &x { b: 1_000 }\nc: *x", { a: { b: 1000 }, c: { b: 1000 } }],
    [
      "a: [tRue, NULL, yes, -0X1f, 1., 1.e3, -.inf]\rb:",
      { a: [true, null, "yes", -31, "1.", 1000, -Infinity], b: null }
    ],
    ["a: @x\nb: %x\nc: [`x]", { a: "@x", b: "%x", c: ["`x"] }],
    ["a: &x { b: 1, c: 1 }\nd: { c: 2, <<: *x }", { a: { b: 1, c: 1 }, d: { b: 1, c: 2 } }],
    ['\uFEFFa: "x\u00A0" # no\u00A0break', { a: "x\u00A0" }]
  ])("%j keeps its value", (text, value) => {
    assert.deepStrictEqual(parseYaml(text), { value })
  })

  it("keeps the text of keys, and of integers that a number would round", () => {
    const value = { "2024_01": Number.MAX_SAFE_INTEGER, "1.10": "9223372036854775807" }
    assert.deepStrictEqual(parseYaml("2024_01: 9007199254740991\n1.10: 9223372036854775807"), { value })
  })

  it.each(["[*, *]", "{ <<: [*, *] }"])("refuses aliases that double a value at each level: %s", (pair) => {
    const nested = (depth: number) => {
      const levels = Array.from(
        { length: depth },
        (_, at) => `a${at + 1}: &a${at + 1} ${pair.replaceAll("*", `*a${at}`)}`
      )
      return parseYaml(["a0: &a0 { b: 1 }", ...levels].join("\n"))
    }
    assert.hasAllKeys(nested(3), ["value"])
    assert.deepStrictEqual(nested(60), { problem: "aliases repeat one value more than 1000 times: use fewer" })
  })

  it.each([
    ["a: 1\nurl: s3://bucket/prefix\u00A0", /^line 2 has a no-break space/],
    ["a: hunter2\u00A0# comment", /^line 1 has a no-break space/],
    ["a: 007\npassword: !hunter2", /line 2, .*starts with ! needs quotes$/],
    ["password: *hunter2", /line 1, .*starts with \* needs quotes/],
    ["a: { password: *hunter2 }", /line 1, .*starts with \* needs quotes/],
    ["a: { password:hunter2 }", /line 1, .*colon after a key needs a space/],
    ["a: !!str 2024", /line 1, .*starts with ! needs quotes$/],
    ["a: &x [*x]", /line 1, .*starts with \* needs quotes/],
    ["password: >hunter2", /line 1, column 12: Block scalar header includes extra characters$/],
    ['password: "\\Uhunter2!"', /line 1, .*write \\\\ for a backslash/],
    ["<<: hunter2", /must be a mapping/],
    ["a: 1\n---\nb: 2", /line 2, .*second document/]
  ])("%j is refused with the cause, and without the value", (text, cause) => {
    const { problem } = parseYaml(text) as { problem: string }
    assert.match(problem, cause)
    assert.notInclude(problem, "hunter2")
  })
})
