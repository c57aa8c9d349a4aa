/**
 * Goal: a sink in shared memory gets its bytes, although Node cannot read into that memory.
 * Method: the test calls `onread` as a socket does. test/system/packaging/node-versions.ts uses real sockets on each
 * Node.
 */
import { assert, it } from "vitest"
import { SinkReads } from "#backends/network/accepted-socket.ts"

it("fills a sink in shared memory, and no more", () => {
  const sent = Buffer.alloc(700_000, "0123456789a")
  const target = Buffer.from(new SharedArrayBuffer(600_000))
  let filledBytes = 0
  const reads = new SinkReads()
  reads.into({ nextBuffer: () => target.subarray(filledBytes), received: (bytes) => void (filledBytes += bytes) })
  for (const arrivedBytes of [1, 200_000, 200_000, 250_000]) {
    const memory = reads.onread.buffer()
    assert.notInstanceOf(memory.buffer, SharedArrayBuffer)
    reads.onread.callback(sent.copy(memory, 0, filledBytes, filledBytes + arrivedBytes), memory)
  }
  assert.strictEqual(filledBytes, target.length)
  assert.isTrue(target.equals(sent.subarray(0, target.length)))
})
