// Goal: what is written of a group is read back, by later versions too, and damage is refused.
// Method: a round trip, a golden file, and every way to cut or lengthen the bytes.
import { readFileSync } from "node:fs"
import { assert, describe, it } from "vitest"
import { type GroupSnapshot } from "#core/groups/rules/group-types.ts"
import { decodeGroupSnapshot, encodeGroupSnapshot } from "#core/groups/rules/group-record.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text))

const stable: GroupSnapshot = {
  protocolType: "consumer",
  generation: 7,
  protocol: "range",
  leader: "a-1",
  members: [
    {
      memberId: "a-1",
      instanceId: null,
      clientId: "a",
      clientHost: "/10.0.0.1",
      rebalanceTimeoutMs: 300_000,
      sessionTimeoutMs: 45_000,
      subscription: bytes("topics"),
      assignment: bytes("partitions")
    },
    {
      memberId: "b-2",
      instanceId: "b",
      clientId: "",
      clientHost: "/::1",
      rebalanceTimeoutMs: 0x7fffffff,
      sessionTimeoutMs: 6_000,
      subscription: bytes(""),
      assignment: bytes("")
    }
  ]
}
const empty: GroupSnapshot = { protocolType: null, generation: 0, protocol: null, leader: null, members: [] }
const golden = Buffer.from(
  readFileSync(new URL("../../../goldens/groups/classic-v0.hex", import.meta.url), "utf8").trim(),
  "hex"
)

describe("the record of a classic group", () => {
  it("is read as it was written", () => {
    for (const snapshot of [stable, empty]) {
      assert.deepStrictEqual(decodeGroupSnapshot(encodeGroupSnapshot(snapshot)), snapshot)
    }
  })

  it("has the bytes of version 0 for ever", () => {
    assert.strictEqual(Buffer.from(encodeGroupSnapshot(stable)).toString("hex"), golden.toString("hex"))
    assert.deepStrictEqual(decodeGroupSnapshot(golden), stable)
  })

  it("keeps nothing of the bytes that it was read from", () => {
    const record = Buffer.from(golden)
    const read = decodeGroupSnapshot(record)
    record.fill(0)
    assert.deepStrictEqual(read, stable)
  })

  it("is refused where it is cut short, too long, or of another version", () => {
    for (let length = 0; length < golden.length; length += 1) {
      assert.throws(() => decodeGroupSnapshot(golden.subarray(0, length)), ProtocolError)
    }
    assert.throws(
      () => decodeGroupSnapshot(Buffer.concat([golden, Buffer.alloc(1)])),
      ProtocolError,
      /the header declares/
    )
    const newer = Buffer.from(golden)
    newer.writeInt16BE(1, 0)
    assert.throws(() => decodeGroupSnapshot(newer), ProtocolError, /version 1 is not known/)
  })

  it("fails cleanly for damage anywhere in it", () => {
    for (let index = 0; index < golden.length; index += 1) {
      const damaged = Buffer.from(golden)
      damaged[index] = damaged[index]! ^ 0xff
      try {
        decodeGroupSnapshot(damaged)
      } catch (error) {
        assert.instanceOf(error, ProtocolError)
      }
    }
  })
})
