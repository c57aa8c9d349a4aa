/** Goal: two leaders never make one worker alternate between two large key maps, and neither waits forever. */
import { assert, describe, it } from "@effect/vitest"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { parametersOf, passOf } from "#core/log/features/rewrites/compaction-pass.ts"
import { LargePasses } from "#replication/rewrite/compaction/large-passes.ts"

const idOf = (partition: number) => ({ topicId: "t", partition })

const planOf = (partition: number, keyCount = compactionLimits.keysSmallMax + 1) => {
  const parameters = parametersOf({ ...passOf([]), keyCount }, 0)
  return { plan: { kind: "compact", parameters, outputs: [{ pieces: [idOf(partition)] }] } } as never
}

const ownerOf = (own: number) => ({ isOwn: (_topicId: string, partition: number) => partition === own })

/** The leader plans one partition. Partitions 1 and 2 share their worker in the second region. */
const mustWait = (passes: LargePasses, own: number): boolean =>
  passes.mustWait(idOf(own), {
    plansMax: 1,
    ...ownerOf(own),
    compactorsOf: ({ partition }) => [`east-${partition}`, `west-${Math.max(partition, 2)}`]
  })

describe("a compaction pass with a large key map", () => {
  it("waits for another leader's large pass on the same worker, also between the plans of that pass", () => {
    const passes = new LargePasses()
    passes.observe([planOf(2)], 0, ownerOf(1))
    assert.deepEqual([mustWait(passes, 1), mustWait(passes, 3)], [true, false])
    passes.observe([], compactionLimits.largePassGapMs, ownerOf(1))
    assert.isTrue(mustWait(passes, 1))
    passes.observe([], compactionLimits.largePassGapMs + 1, ownerOf(1))
    assert.isFalse(mustWait(passes, 1))
  })

  it("gets its turn although another leader always has a large pass due", () => {
    const { largePassTurnMs, largePassRestMs } = compactionLimits
    const [busy, waiting] = [new LargePasses(), new LargePasses()]
    const freeAtMs: Array<number> = []
    for (let nowMs = 0; nowMs < 2 * largePassTurnMs; nowMs += 5_000) {
      const open = busy.mustRest(nowMs) ? [] : [planOf(2)]
      busy.observe(open, nowMs, ownerOf(2))
      waiting.observe(open, nowMs, ownerOf(1))
      assert.isFalse(waiting.mustRest(nowMs))
      if (!mustWait(waiting, 1)) freeAtMs.push(nowMs)
    }
    assert.isNotEmpty(freeAtMs)
    assert.isTrue(freeAtMs.every((atMs) => atMs > largePassTurnMs && atMs < largePassTurnMs + largePassRestMs))
  })

  it("does not wait for a small pass", () => {
    const passes = new LargePasses()
    passes.observe([planOf(2, 10)], 0, ownerOf(1))
    assert.isFalse(mustWait(passes, 1))
  })

  it("continues on exactly one leader if both have started", () => {
    const passes = new LargePasses()
    passes.observe([planOf(2), planOf(1)], 0, ownerOf(1))
    assert.deepEqual([mustWait(passes, 1), mustWait(passes, 2)], [false, true])
  })
})
