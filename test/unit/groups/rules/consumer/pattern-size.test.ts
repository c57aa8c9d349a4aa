/**
 * Goal: nobody's regular expression makes a program that is much larger than what is allowed, however it is written.
 * Method: random expressions of all that repeats and hides repeats; the library says how large their programs are.
 */
import { RE2JS, RE2JSException } from "re2js"
import { assert, describe, it } from "vitest"
import { patternSize } from "#core/groups/rules/consumer/topic-patterns.ts"
import { randomOf } from "../../../log/log-builders.ts"

const ATOMS = [
  "a",
  ".",
  "\\d",
  "\\{",
  "\\(",
  "[a-z]",
  "[](]",
  "[^)]",
  "[[:alpha:])]",
  "[\\](]",
  "[)-[:a:]",
  "[\\d-[:alpha:](]",
  "[\\p{Lu}-[:alpha:](]",
  "\\pL",
  "\\Qa(b{\\E",
  "|",
  "^"
]
const REPEATS = ["", "", "", "?", "*", "+", "??", "{3}", "{2,}", "{0,4}", "{1,9}?", "{40}"]

const expression = (random: () => number, depth: number): string => {
  const pick = (from: ReadonlyArray<string>): string => from[Math.floor(random() * from.length)]!
  const parts = Array.from({ length: 1 + Math.floor(random() * 4) }, () => {
    const isGroup = depth > 0 && random() < 0.5
    const opening = pick(["(", "(?:", "(?i:", "(?P<n>"])
    return (isGroup ? `${opening}${expression(random, depth - 1)})` : pick(ATOMS)) + pick(REPEATS)
  })
  return parts.join("")
}

/** Undefined: it is none. */
const programSizeOf = (source: string): number | undefined => {
  try {
    return RE2JS.compile(source).programSize()
  } catch (error) {
    if (error instanceof RE2JSException) return undefined
    throw error
  }
}

describe("the size of a regular expression", () => {
  it("counts what repeats make of it", () => {
    const sizes = ["orders-.*", "a{1000}", "(?:ab){10}", "((a{10}){10}){10}", "[a-z]{2,20}-\\d{4}"].map(patternSize)
    assert.deepStrictEqual(sizes.slice(0, 2), [9, 1000])
    assert.isAbove(sizes[3]!, 1000)
    assert.strictEqual(sizes[4], 25)
  })

  it("is found in one go where a class has no end, whatever is in it", () => {
    for (const source of ["[".repeat(4_096), `${"[".repeat(4_095)}\\`, "[\\p{".repeat(1_000)]) {
      assert.isUndefined(programSizeOf(source))
      assert.strictEqual(patternSize(source), 1, source.slice(0, 20))
    }
  })

  it("is never much less than that of its program", () => {
    const seed = 1
    const random = randomOf(seed)
    let valid = 0
    for (let run = 0; run < 2_000; run += 1) {
      const source = expression(random, 3)
      const size = programSizeOf(source)
      if (size === undefined) continue
      valid += 1
      assert.isAtMost(size, 4 * patternSize(source) + 4, `seed ${seed}: ${source}`)
    }
    assert.isAbove(valid, 500)
  })
})
