/**
 * Goal: the window tells a blocked producer from one that only happens to send, and does not forget it in a faster lane.
 * Method: modelled producers send to a lane with a fixed or a flush-bound latency, in steps of one millisecond.
 */
import { assert, describe, it } from "vitest"
import { ProducerWindow, ProducerWindows, type WindowRequest } from "#core/server/producer-window.ts"

/** Each lane returns the time of a request's response. */
const SEGMENTS = (nowMs: number): number => Math.ceil(nowMs / 250) * 250 + 165
const INLINE = (nowMs: number): number => nowMs + 70

interface Load {
  readonly width: number
  /** The time from one record to the next, and from a response to the request that it releases. */
  readonly gapMs?: number
  readonly reactionMs?: number
}

/** Returns a function that runs the producer for some time. Its requests rotate over the connections. */
const producerOf = (connections: ReadonlyArray<ProducerWindow>, { width, gapMs = 0, reactionMs = 1 }: Load) => {
  const sent: Array<{ window: ProducerWindow; request: WindowRequest; dueMs: number }> = []
  let [nowMs, nextMs, count] = [0, 0, 0]
  return (lane: (nowMs: number) => number, forMs: number): number => {
    for (const untilMs = nowMs + forMs; nowMs < untilMs; nowMs++) {
      for (const { window, request } of sent.filter(({ dueMs }) => dueMs === nowMs)) window.responseLeft(request, nowMs)
      while (sent[0] !== undefined && sent[0].dueMs + reactionMs <= nowMs) sent.shift()
      while (sent.length < width && nowMs >= nextMs) {
        const window = connections[count++ % connections.length]!
        const request = { arrivedAtMs: nowMs, bytes: 100, isTransactional: false }
        window.requestArrived(request)
        sent.push({ window, request, dueMs: lane(nowMs) })
        nextMs = nowMs + gapMs
      }
    }
    return nowMs
  }
}

describe.each([
  { name: "segments", lane: SEGMENTS },
  { name: "inline writes", lane: INLINE }
])("with $name", ({ lane }) => {
  it.each([{ width: 1 }, { width: 1, reactionMs: 6 }, { width: 5 }])("a producer with %o is blocked", (load) => {
    const window = new ProducerWindow()
    const nowMs = producerOf([window], load)(lane, 2_000)
    assert.deepEqual([window.isBlocked(nowMs), window.width], [true, load.width])
  })

  it.each([
    { width: 5, gapMs: 730 },
    { width: 1_000, gapMs: 7 }
  ])("a producer with %o is presumed to wait only at first", (load) => {
    const window = new ProducerWindow()
    const run = producerOf([window], load)
    assert.isTrue(window.isWaiting(run(lane, 1)))
    assert.isFalse(window.isWaiting(run(lane, 20_000)))
  })

  it("a client that sends and waits over sixteen connections waits on each of them", () => {
    const windows = new ProducerWindows()
    const open = (peer: string) => windows.open({ principal: "User:a", clientId: "app", peer })
    const connections = Array.from({ length: 16 }, (_, port) => open(`10.0.0.1:${port}`))
    const nowMs = producerOf(connections, { width: 1 })(lane, 10_000)
    assert.isTrue(connections.every((window) => window.isWaiting(nowMs)))
    assert.isFalse(open("10.0.0.2:1").isWaiting(nowMs))
  })
})

it("a producer that a faster lane has unblocked keeps waiting until it has been quiet for a minute", () => {
  const window = new ProducerWindow()
  const run = producerOf([window], { width: 5, gapMs: 30, reactionMs: 1 })
  assert.isTrue(window.isBlocked(run(SEGMENTS, 5_000)))
  const nowMs = run(INLINE, 90_000)
  const states = [window.isBlocked(nowMs), window.isWaiting(nowMs), window.isWaiting(nowMs + 60_000)]
  assert.deepEqual(states, [false, true, false])
})

it("a transactional producer waits however seldom it sends", () => {
  const window = new ProducerWindow()
  for (const arrivedAtMs of [0, 100_000]) window.requestArrived({ arrivedAtMs, bytes: 1, isTransactional: true })
  assert.isTrue(window.isWaiting(100_000))
})
