/** Goal: outside its region, no byte of a local segment is read except for the runs that a consumer needs. */
import { assert, it } from "vitest"
import { ReadPolicy } from "#core/fetch/cache/read-policy.ts"

const segment = { segmentId: "01".repeat(16), createdAtMs: 0, bucketSet: "local=west" }
const block = { segment, byteOffset: 0, byteLength: 1_000 }
const runAt = (byteOffset: number, byteLength: number) => ({ byteOffset, byteLength, crc: 0 })

const rangesIn = (region: string, runs) =>
  new ReadPolicy(1_000_000, () => 0, region)
    .chooseRanges(block, runs)
    ?.map(({ byteOffset, byteLength }) => [byteOffset, byteLength])

it("another region reads exactly the needed runs of a new local segment, although they nearly fill the block", () => {
  const runs = [runAt(0, 400), runAt(400, 100), runAt(510, 490)]
  assert.deepStrictEqual(rangesIn("east", runs), [
    [0, 500],
    [510, 490]
  ])
  assert.isUndefined(rangesIn("west", runs))
  assert.isUndefined(rangesIn("east", [runAt(0, 1_000)]))
})
