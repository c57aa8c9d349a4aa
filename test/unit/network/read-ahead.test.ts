/** Checks when a worker thread wakes the main thread, and how much it reads ahead. The tests play the socket and the main thread. */
import { randomBytes } from "node:crypto"
import { afterEach, assert, beforeEach, it, vi } from "vitest"
import type { Received } from "#backends/network/connection-messages.ts"
import { readAheadLimits } from "#backends/network/limits.ts"
import { ReadAhead } from "#backends/network/read-ahead.ts"

const RECORD_BYTES = 16 * 1024

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const makeFrame = (bytes: number): Buffer => {
  const frame = randomBytes(4 + bytes)
  frame.writeUInt32BE(bytes)
  return frame
}

const connect = (total = { bytes: 0 }) => {
  const reports: Array<Received> = []
  const socket = { isPaused: false, pause: () => (socket.isPaused = true), resume: () => (socket.isPaused = false) }
  const readAhead = new ReadAhead({ socket, total, report: (received) => reports.push(received) })
  /** Delivers TLS records until the socket is paused, ends the iteration of the event loop, and returns the rest. */
  const send = (bytes: Buffer): Buffer => {
    while (bytes.length > 0 && !socket.isPaused) {
      const count = bytes.copy(readAhead.nextBuffer(), 0, 0, RECORD_BYTES)
      readAhead.received(count)
      bytes = bytes.subarray(count)
    }
    vi.advanceTimersByTime(0)
    return bytes
  }
  return { readAhead, reports, send, total }
}

it("reports a small frame once it is complete, wherever it was split, and then holds nothing", () => {
  const frame = makeFrame(10)
  const { reports, send, total } = connect()
  for (let split = 1; split < frame.length; split++) {
    send(frame.subarray(0, split))
    assert.isEmpty(reports)
    send(frame.subarray(split))
    assert.deepEqual(reports.splice(0), [{ kind: "received", filledBytes: 0, copied: frame, isWaiting: false }])
    assert.deepEqual([total.bytes, vi.getTimerCount()], [0, 0])
  }
})

it("reports the start of a frame after a while, so that the main thread can reject an invalid length", () => {
  const { reports, send } = connect()
  send(Buffer.from("GET / HTTP/1.1"))
  vi.advanceTimersByTime(readAheadLimits.progressMs)
  assert.equal(reports[0]?.copied?.toString(), "GET / HTTP/1.1")
})

it("copies only the head of a large frame, and reports the rest together with the next frame", () => {
  const [large, next] = [makeFrame(1_000_000), makeFrame(10)]
  const { readAhead, reports, send } = connect()
  const rest = send(Buffer.concat([large, next]))
  const head = reports.pop()!
  assert.deepEqual([head.copied!.length, head.isWaiting], [readAheadLimits.headBytes, true])
  const target = Buffer.alloc(large.length - head.copied!.length)
  readAhead.read(target)
  send(rest)
  assert.deepEqual(reports, [{ kind: "received", filledBytes: target.length, copied: next, isWaiting: true }])
  assert.isTrue(Buffer.concat([head.copied!, target]).equals(large))
})

it("reports the progress of a slow client, and keeps the target", () => {
  const { readAhead, reports, send } = connect()
  const rest = send(makeFrame(1_000_000))
  const target = Buffer.alloc(rest.length)
  readAhead.read(target)
  for (const part of [rest.subarray(0, 50_000), rest.subarray(50_000, 100_000)]) {
    send(part)
    vi.advanceTimersByTime(readAheadLimits.progressMs)
    assert.deepEqual(reports.pop(), { kind: "received", filledBytes: 50_000, copied: undefined, isWaiting: false })
  }
  assert.isTrue(target.subarray(0, 100_000).equals(rest.subarray(0, 100_000)))
})

it("moves the bytes that it read while it waited into the target", () => {
  const [first, second] = [makeFrame(20_000), makeFrame(100)]
  const { readAhead, reports, send } = connect()
  send(Buffer.concat([first, second.subarray(0, 50)]))
  send(Buffer.concat([second.subarray(50), first]))
  assert.lengthOf(reports, 1)
  const target = Buffer.alloc(54)
  readAhead.read(target)
  vi.advanceTimersByTime(0)
  assert.deepEqual(target, second.subarray(50))
  assert.deepEqual(reports[1], { kind: "received", filledBytes: 54, copied: first, isWaiting: true })
})

const FLOOD = Buffer.concat(Array<Buffer>(1_000).fill(makeFrame(1_000)))

it("stops reading at the limit of a connection until the main thread replies", () => {
  const { readAhead, send } = connect()
  const rest = send(FLOOD)
  assert.equal(FLOOD.length - rest.length, readAheadLimits.connectionBytesMax)
  assert.lengthOf(send(rest), rest.length)
  readAhead.read(undefined)
  assert.isBelow(send(rest).length, rest.length)
})

it("reads one record at a time at the limit of the thread, and returns all memory when connections close", () => {
  const total = { bytes: 0 }
  const flooding = Array.from({ length: 100 }, () => connect(total))
  for (const { send } of flooding) send(FLOOD)
  assert.isAtMost(total.bytes, readAheadLimits.threadBytesMax + flooding.length * RECORD_BYTES)
  const late = connect(total)
  const rest = late.send(FLOOD)
  assert.equal(FLOOD.length - rest.length, RECORD_BYTES)
  late.readAhead.read(undefined)
  assert.lengthOf(late.send(rest), rest.length - RECORD_BYTES)
  for (const { readAhead } of [...flooding, late]) readAhead.close()
  assert.equal(total.bytes, 0)
})

it("reports its last bytes when the socket closes, even while it waits for a reply", () => {
  const { readAhead, reports, send, total } = connect()
  send(makeFrame(20_000))
  send(Buffer.from("end"))
  readAhead.close()
  assert.deepEqual([reports[1]?.copied?.toString(), total.bytes], ["end", 0])
})
