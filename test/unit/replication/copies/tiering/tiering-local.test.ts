/** Goal: the tiering of a local set starts when the set is first used, and only the agents of its region do it. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { limits } from "#core/model/limits.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { agentIn, holds, makeAddress } from "../../quorum/quorum-world.ts"
import { segmentBytes } from "../../segment-bytes.ts"
import { begin, bucketOf, confirmNow, pass, REGIONAL, SELF, SET, startBench } from "./tiering-world.ts"

const LOCAL = "local=r1"

it.effect.each([
  [SELF, true],
  [agentIn("r2", 3), false]
] as const)("a set that appears later is moved only by an agent of its region (%#)", ([self, isMoved]) =>
  Effect.gen(function* () {
    const bench = yield* startBench()
    const bucketSets = new Map()
    yield* begin(bench, { self, members: [self], bucketSets })
    const address = { ...(yield* makeAddress), bucketSet: LOCAL }
    const [key, bytes] = [segmentKey(address), segmentBytes(address)]
    yield* bucketOf(bench.world, "b1").inner.put(key, [bytes])
    bench.resident.push({ ...address, segmentBytes: bytes.length })
    yield* confirmNow(bench)
    bucketSets.set(LOCAL, { ...SET, name: LOCAL })
    yield* pass(2 * limits.tieringCheckMs)
    const isThere = yield* Effect.orElseSucceed(holds(bucketOf(bench.world, REGIONAL), key, bytes), () => false)
    assert.strictEqual(isThere, isMoved)
  })
)
