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
    ['\uFEFFa: "x\u00A0" # no\u00A0break', { a: "x\u00A0" }]
  ])("%j keeps its value", (text, value) => {
    assert.deepStrictEqual(parseYaml(text), { value })
  })

  it("does not expand aliases", () => {
    const levels = Array.from({ length: 60 }, (_, level) => `a${level + 1}: &a${level + 1} [*a${level}, *a${level}]`)
    const { value } = parseYaml(["a0: &a0 [1_000]", ...levels].join("\n")) as { value: Record<string, Array<unknown>> }
    assert.isTrue(value["a60"]![0] === value["a59"])
  })

  it.each([
    ["a: 1\nurl: s3://bucket/prefix\u00A0", /^line 2 has a no-break space/],
    ["a: hunter2\u00A0# comment", /^line 1 has a no-break space/],
    ["a: 007\npassword: !hunter2", /line 2, .*starts with ! needs quotes$/],
    ["password: *hunter2", /line 1, .*starts with \* needs quotes/],
    ["a: { password: *hunter2 }", /line 1, .*starts with \* needs quotes/],
    ["a: { password:hunter2 }", /line 1, .*colon after a key needs a space/],
    ["a: 1\n---\nb: 2", /line 2, .*second document/]
  ])("%j is refused with the cause, and without the value", (text, cause) => {
    const { problem } = parseYaml(text) as { problem: string }
    assert.match(problem, cause)
    assert.notInclude(problem, "hunter2")
  })
})
