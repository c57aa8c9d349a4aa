/**
 * Goal: a directory bucket is listed in the order of its keys, whole, and at a cost that follows what is read.
 * Method: the in-process fake, which lists without order and refuses what S3 Express refuses, against a sorted array; limits
 * small enough for every way through. Randomness is seeded.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { type S3Fake } from "../../../peers/object-stores/s3-fake.ts"
import { seededRandom } from "../../../support/seeded-random.ts"
import { assertError, BODY, EXPRESS, openExpress, startFake } from "./fake-store.ts"

const lists = ({ http }: S3Fake): number => http.seen.filter(({ operation }) => operation === "list").length

const fill = (fake: S3Fake, keys: Iterable<string>): void => {
  for (const key of keys) fake.objects(EXPRESS).set(`p/${key}`, { bytes: BODY, crc32c: "" })
}

/** From end to end, as a scrub reads. */
const readAll = Effect.fnUntraced(function* (store: ObjectStore, prefix: string, limit: number) {
  const keys: Array<string> = []
  while (true) {
    const heads = yield* store.list({ prefix, limit, ...(keys.length === 0 ? {} : { after: keys.at(-1)! }) })
    keys.push(...heads.map(({ key }) => key))
    if (heads.length < limit) return keys
  }
})

describe("lists of a directory bucket", () => {
  for (const kept of [5, 20, 1_000]) {
    const seed = 31 + kept
    it.effect(`are those of the sorted keys, whatever is asked for, with ${kept} keys kept (seed ${seed})`, () =>
      Effect.gen(function* () {
        yield* withLimits({ expressKeysKept: kept })
        const random = seededRandom(seed)
        const pick = <A>(from: ReadonlyArray<A>): A => from[Math.floor(random() * from.length)]!
        const part = () => pick(["a", "a-", "a.b", "b", "b0", "c", "z_", "Z"])
        const keys = Array.from({ length: 80 }, () =>
          Array.from({ length: 1 + Math.floor(random() * 4) }, part).join("/")
        )
        const sorted = [...new Set(keys)].sort()
        const fake = yield* startFake({ pageKeys: 7 })
        fill(fake, sorted)
        const store = yield* openExpress(fake)
        let after: string | undefined
        for (let round = 0; round < 40; round++) {
          const prefix = pick(["", "a", "a/", "b/a", pick(sorted), "none/"])
          const limit = 1 + Math.floor(random() * 5)
          after = pick([undefined, after, pick(sorted), `${pick(sorted)}/`, "zzz"])
          for (let pages = 0; pages < 4; pages++) {
            const heads = yield* store.list({ prefix, limit, ...(after === undefined ? {} : { after }) })
            const expected = sorted.filter((key) => key.startsWith(prefix) && key > (after ?? "")).slice(0, limit)
            assert.deepStrictEqual(
              heads.map(({ key }) => key),
              expected,
              `"${prefix}" after "${after}", ${limit}`
            )
            if (heads.length < limit) break
            after = heads.at(-1)!.key
          }
        }
      })
    )
  }

  const hours = ["d/10", "d/11", "d/12"]
  const ofHours = hours.flatMap((hour) => Array.from({ length: 500 }, (_, index) => `${hour}/${1_000 + index}`))

  it.effect("read each key once from end to end, however small the answers", () =>
    Effect.gen(function* () {
      const fake = yield* startFake({ pageKeys: 50 })
      fill(fake, ofHours)
      const store = yield* openExpress(fake)
      assert.deepStrictEqual(yield* readAll(store, "d/", 20), ofHours)
      // Ten answers an hour. The hours themselves are read for each hour that is begun, and at the end.
      assert.isAtMost(lists(fake), 3 * 10 + 4)
    })
  )

  it.effect("look into one directory only where the keys asked for are in one", () =>
    Effect.gen(function* () {
      const fake = yield* startFake({ pageKeys: 50 })
      fill(fake, ofHours)
      const store = yield* openExpress(fake)
      const heads = yield* store.list({ prefix: "d/", after: "d/11/1200", limit: 100 })
      assert.deepStrictEqual([heads[0]!.key, heads.at(-1)!.key], ["d/11/1201", "d/11/1300"])
      assert.strictEqual(lists(fake), 1 + 10)
    })
  )

  it.effect("keep what was read with others for a while only, and show what came since where nothing followed", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* openExpress(fake)
      fill(fake, ["d/1", "d/2", "d/4"])
      const after = Effect.fnUntraced(function* (key: string, limit: number) {
        return (yield* store.list({ prefix: "d/", after: key, limit })).map((head) => head.key)
      })
      assert.deepStrictEqual(yield* after("d/1", 2), ["d/2", "d/4"])
      assert.deepStrictEqual(yield* after("d/4", 2), [])
      fill(fake, ["d/3", "d/5"])
      assert.deepStrictEqual(yield* after("d/4", 2), ["d/5"])
      assert.deepStrictEqual(yield* after("d/1", 1), ["d/2"])
      yield* withLimits({ expressKeysKeptMs: 0 })
      fill(fake, ["d/2a"])
      assert.deepStrictEqual(yield* after("d/2", 1), ["d/2a"])
    })
  )

  it.effect("of a directory with more keys than can be read are refused with what to do, in bounded requests", () =>
    Effect.gen(function* () {
      yield* withLimits({ expressListPagesMax: 20 })
      const fake = yield* startFake({ pageKeys: 1 })
      const store = yield* openExpress(fake)
      fill(
        fake,
        Array.from({ length: 21 }, (_, index) => `d/${index}`)
      )
      const refused = yield* Effect.flip(store.list({ prefix: "d/", limit: 1 }))
      assertError(refused, "InvalidRequest", "definite", /longer prefix/)
      assert.strictEqual(lists(fake), 20)
    })
  )
})
