/**
 * Goal: a list of a cloud's bucket is whole up to its limit, or an error: who gets fewer keys than asked for takes them for
 * all that there are. Method: pages made up here.
 */
import { assert, describe, it } from "@effect/vitest"
import { listPages } from "#backends/object/http/store.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"

describe("a list that comes in short pages", () => {
  const pagesOf = (count: number) => {
    let page = 0
    return () => {
      page++
      const heads = [{ key: `k${String(page).padStart(4, "0")}`, objectBytes: 1 }]
      return Promise.resolve({ heads, token: page < count ? "more" : undefined })
    }
  }

  it("is read to its end", async () => {
    const heads = await listPages({ limit: 1_000 }, pagesOf(objectStoreLimits.cloudListPagesMax))
    assert.lengthOf(heads, objectStoreLimits.cloudListPagesMax)
  })

  it("is an error where it would take too many, and no shorter list", async () => {
    const listed = listPages({ limit: 1_000 }, pagesOf(objectStoreLimits.cloudListPagesMax + 1))
    const why = await listed.then(
      (heads) => `${heads.length} keys`,
      (error: Error) => error.message
    )
    assert.match(why, /more keys follow/)
  })
})

describe("a list of a bucket in which others keep objects", () => {
  const named = (first: string, count: number) =>
    Array.from({ length: count }, (_, index) => `${first}${String(index).padStart(4, "0")}`)
  const foreign = named("b ", 10 * objectStoreLimits.cloudListPagesMax)
  const pagesOf = (names: ReadonlyArray<string>) => (token: string | undefined, pageMax: number) => {
    const from = Number(token ?? 0)
    const heads = names.slice(from, from + pageMax).map((key) => ({ key, objectBytes: 1 }))
    return Promise.resolve({ heads, token: from + pageMax < names.length ? String(from + pageMax) : undefined })
  }

  it("goes on behind many names that are no keys, however few keys are wanted still", async () => {
    const heads = await listPages({ limit: 1_000 }, pagesOf([...named("a", 999), ...foreign, "c", "d"]))
    assert.deepStrictEqual([heads.length, heads.at(-1)!.key], [1_000, "c"])
    assert.deepStrictEqual(await listPages({ limit: 1 }, pagesOf([...foreign, "c", "d"])), heads.slice(-1))
  })
})
