// Goal: order, overlap and bounds of one connection. Method: connection-world.ts.
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { RequestBudget } from "#core/server/request-budget.ts"
import { Connection } from "#core/server/connection.ts"
import { serverLimits } from "#core/server/limits.ts"
import {
  ALONE,
  HOLDS_UNTIL_DURABLE,
  IN_FLIGHT_MAX,
  UNORDERED,
  UNORDERED_MAX,
  OVERLAPS,
  setUp
} from "./connection-world.ts"
import { framed, MemoryTransport } from "./memory-transport.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"

describe("Connection", () => {
  it("answers overlapping requests in the order in which they came", async () => {
    const { send, answer, written, started, budget } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    send(OVERLAPS, "c")
    assert.deepStrictEqual(started, ["a", "b", "c"])
    await answer("c")
    await answer("b")
    assert.strictEqual(written(), "")
    assert.strictEqual(budget.heldBytes, 24)
    await answer("a")
    assert.strictEqual(written(), "abc", "one write for all that can go")
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("releases the pooled frames of running, parked, queued and incomplete requests when it ends", async () => {
    const allocatedBytes = watchBuffers()
    const allocatedPages = () => allocatedBytes() / 4_096
    const { send, answer, parks, transport } = setUp(1_000_000, 30_000)
    for (const name of ["done", "parked", "runs"]) send(HOLDS_UNTIL_DURABLE, name)
    send(ALONE, "other")
    send(HOLDS_UNTIL_DURABLE, "queued")
    transport.receive(framed(Buffer.alloc(6 * 4_096, Buffer.of(0, HOLDS_UNTIL_DURABLE))).subarray(0, -1))
    assert.strictEqual(allocatedPages(), 4 + 6)
    await answer("done")
    parks.get("parked")!()
    assert.strictEqual(allocatedPages(), 2 + 6)
    transport.hangUp()
    assert.strictEqual(allocatedPages(), 0)
  })

  it("gives no turn to the produce requests behind a request that closes the connection", () => {
    const { send, finish, turns, ends } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    finish.get("a")!({ hangup: "a thread was lost" })
    assert.deepStrictEqual([turns, ends], [["a"], ["fault: a thread was lost"]])
  })

  it("starts another kind of request only when everything before it is answered", async () => {
    const { send, answer, started, written } = setUp()
    send(OVERLAPS, "p1")
    send(ALONE, "x")
    send(OVERLAPS, "p2")
    assert.deepStrictEqual(started, ["p1"])
    await answer("p1")
    assert.deepStrictEqual(started, ["p1", "x"])
    await answer("x")
    assert.deepStrictEqual(started, ["p1", "x", "p2"])
    await answer("p2")
    assert.strictEqual(written(), "p1 x p2")
  })

  it("gives a request that waits behind another one the seq at which it arrived", async () => {
    const { send, answer, log } = setUp()
    send(ALONE, "x")
    log.seq = 5
    send(OVERLAPS, "late")
    log.seq = 9
    await answer("x")
    assert.deepStrictEqual(log.seenSeqs, [0, 5])
  })

  it("sends unordered answers when they come, and nothing waits for them", async () => {
    const { send, answer, written, started, budget } = setUp()
    send(UNORDERED, "j1")
    send(OVERLAPS, "a")
    send(UNORDERED, "j2")
    send(ALONE, "x")
    assert.deepStrictEqual(started, ["j1", "a", "j2"])
    await answer("j2")
    assert.strictEqual(written(), "j2")
    await answer("a")
    assert.deepStrictEqual(started, ["j1", "a", "j2", "x"])
    await answer("x")
    await answer("j1")
    assert.strictEqual(written(), "j2 a x j1")
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("reads no further where too many unordered requests wait, and goes on after one of them", async () => {
    const { send, answer, started, transport } = setUp()
    for (let index = 0; index <= UNORDERED_MAX; index++) send(UNORDERED, `j${index}`)
    assert.strictEqual(started.length, UNORDERED_MAX)
    assert.isTrue(transport.paused)
    await answer("j1")
    assert.strictEqual(started.length, UNORDERED_MAX + 1)
    assert.isFalse(transport.paused)
  })

  it("ends with an unordered request that hangs up, and releases everything", async () => {
    const { send, finish, ends, interrupted, budget, held } = setUp()
    send(UNORDERED, "j1")
    send(UNORDERED, "j2")
    finish.get("j1")!({ hangup: "no more" })
    await Effect.runPromise(Effect.yieldNow)
    assert.deepStrictEqual(ends, ["fault: no more"])
    assert.deepStrictEqual(interrupted, ["j2"])
    assert.deepStrictEqual(held.toSorted(), ["j1", "j2"])
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("answers the requests before an unordered one that hangs up, and starts no more", async () => {
    const { send, answer, finish, written, started, ends, interrupted } = setUp()
    send(OVERLAPS, "a")
    send(UNORDERED, "j1")
    send(UNORDERED, "j2")
    finish.get("j1")!({ hangup: "no more" })
    await Effect.runPromise(Effect.yieldNow)
    send(OVERLAPS, "b")
    assert.deepStrictEqual(ends, [])
    await answer("a")
    assert.strictEqual(written(), "a")
    assert.deepStrictEqual(started, ["a", "j1", "j2"])
    assert.deepStrictEqual(interrupted, ["j2"])
    assert.deepStrictEqual(ends, ["fault: no more"])
  })

  it("gives the memory of a parked request back before its answer, and only once", async () => {
    const { send, answer, parks, written, budget, connection } = setUp()
    for (const name of ["a", "own", "c"]) send(OVERLAPS, name)
    parks.get("a")!()
    assert.strictEqual(budget.heldBytes, 16)
    await answer("a")
    assert.strictEqual(written(), "a")
    assert.strictEqual(budget.heldBytes, 16)
    parks.get("c")!()
    connection.end("over", "orderly")
    assert.strictEqual(budget.heldBytes, 8, "whoever took a share gives it back")
  })

  it("writes nothing for a request without answer and keeps the order of the others", async () => {
    const { send, answer, finish, written } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    finish.get("a")!({ chunks: [] })
    await answer("b")
    assert.strictEqual(written(), "b")
  })

  it("pauses the socket while too many requests are held and reads on later", async () => {
    const { send, answer, transport, started, pauses } = setUp()
    const most = IN_FLIGHT_MAX
    for (let index = 0; index < most; index++) send(OVERLAPS, `r${index}`)
    assert.isFalse(transport.paused)
    send(OVERLAPS, "over")
    assert.isTrue(transport.paused)
    assert.strictEqual(started.length, most)
    await answer("r0")
    assert.isFalse(transport.paused)
    assert.strictEqual(started.at(-1), "over")
    assert.strictEqual(pauses(), 1)
  })

  it("counts one pause where one bound is reached after another, and each that comes after reading", async () => {
    const { send, answer, transport, budget, pauses } = setUp(4 * 8 * (IN_FLIGHT_MAX + 2))
    for (let index = 0; index <= IN_FLIGHT_MAX; index++) send(OVERLAPS, `r${index}`)
    assert.strictEqual(pauses(), 1, "too many are held")
    const others = 8 * 2
    assert.isTrue(budget.tryReserve(others))
    const waiting: Array<number> = []
    budget.reserve(8, () => waiting.push(8))
    await answer("r0")
    assert.isTrue(transport.paused, "now it is the memory")
    assert.strictEqual(pauses(), 1)
    budget.release(others)
    assert.isFalse(transport.paused)
    assert.deepStrictEqual(waiting, [8])
    send(OVERLAPS, "over")
    assert.isTrue(transport.paused)
    assert.strictEqual(pauses(), 2)
  })

  it("pauses the socket while the memory of all connections is used up", async () => {
    const { send, answer, transport, budget, started } = setUp(400)
    assert.isTrue(budget.tryReserve(95))
    send(OVERLAPS, "a")
    assert.isTrue(transport.paused)
    assert.deepStrictEqual(started, [])
    budget.release(95)
    assert.isFalse(transport.paused)
    assert.deepStrictEqual(started, ["a"])
    await answer("a")
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("starts nothing while the peer does not take its answers, and frees their memory when it does", async () => {
    const { send, answer, transport, started, held } = setUp()
    transport.stalled = true
    send(ALONE, "a")
    send(ALONE, "b")
    await answer("a")
    assert.deepStrictEqual(started, ["a"], "the answer is written but not taken")
    assert.deepStrictEqual(held, [])
    transport.drain()
    assert.deepStrictEqual(started, ["a", "b"])
    assert.deepStrictEqual(held, ["a"])
  })

  it("interrupts what runs and gives all memory back when the peer goes away", () => {
    const { send, transport, budget, interrupted, held, ends, connection } = setUp(1_000_000, 50_000)
    send(OVERLAPS, "a")
    send(ALONE, "b")
    transport.receive(framed(Buffer.alloc(50_000)).subarray(0, 20_000))
    assert.strictEqual(budget.heldBytes, 8 + 8 + 50_000)
    transport.hangUp()
    assert.strictEqual(budget.heldBytes, 0)
    assert.deepStrictEqual(interrupted, ["a"])
    assert.deepStrictEqual(held, ["a"])
    assert.deepStrictEqual(ends, ["orderly: closed by the peer"])
    assert.isTrue(connection.isEnded)
  })

  it("leaves its share of the budget to a request that has taken it over, also when the peer goes away", async () => {
    const { send, transport, budget, budgets, answer } = setUp()
    send(OVERLAPS, "own1")
    send(OVERLAPS, "own2")
    send(OVERLAPS, "c")
    await answer("own1")
    assert.strictEqual(budget.heldBytes, 24, "answered, but not given back")
    budgets.get("own1")!()
    assert.strictEqual(budget.heldBytes, 16)
    transport.hangUp()
    assert.strictEqual(budget.heldBytes, 8)
    budgets.get("own2")!()
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("gives a waiting reservation up when the peer goes away", () => {
    const { send, transport, budget } = setUp(400)
    budget.tryReserve(100)
    send(OVERLAPS, "a")
    assert.strictEqual(budget.waiting, 1)
    transport.hangUp()
    assert.strictEqual(budget.waiting, 0)
    budget.release(100)
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("reads no further request of a throttled client until its time is over, and finishes what it has read", async () => {
    const { send, answer, finish, transport, started, budget, timers, written } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    finish.get("a")!({ chunks: [Buffer.from("a")], throttleMs: 70 })
    await Effect.runPromise(Effect.yieldNow)
    assert.strictEqual(written(), "a", "the answer does not wait")
    send(OVERLAPS, "c")
    assert.isTrue(transport.paused)
    await answer("b")
    assert.isTrue(transport.paused)
    assert.deepStrictEqual(started, ["a", "b"])
    assert.strictEqual(budget.heldBytes, 0, "who waits holds no memory")
    assert.deepStrictEqual([...timers.values()], [70])
    for (const callback of timers.keys()) callback()
    assert.isFalse(transport.paused)
    assert.deepStrictEqual(started, ["a", "b", "c"])
  })

  it("forgets the wait of a throttled client that goes away", async () => {
    const { send, finish, transport, timers } = setUp()
    send(OVERLAPS, "a")
    finish.get("a")!({ chunks: [], throttleMs: 70 })
    await Effect.runPromise(Effect.yieldNow)
    assert.strictEqual(timers.size, 1)
    transport.hangUp()
    assert.strictEqual(timers.size, 0)
  })

  it("starts nothing behind a request that will end the connection", async () => {
    const { send, answer, finish, started, ends } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "bad")
    finish.get("bad")!({ hangup: "cannot be" })
    await Effect.runPromise(Effect.yieldNow)
    send(OVERLAPS, "c")
    assert.deepStrictEqual(started, ["a", "bad"])
    await answer("a")
    assert.deepStrictEqual(ends, ["fault: cannot be"])
    assert.deepStrictEqual(started, ["a", "bad"])
  })

  it("hangs up where a request cannot be answered, after the answers before it", async () => {
    const { send, answer, finish, transport, written, ends } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    send(OVERLAPS, "c")
    finish.get("b")!({ hangup: "malformed" })
    await answer("a")
    assert.strictEqual(written(), "a")
    assert.isTrue(transport.destroyed)
    assert.deepStrictEqual(ends, ["fault: malformed"])
  })

  it("closes on a frame longer than allowed, once", () => {
    const { transport, ends } = setUp()
    transport.receive(framed(Buffer.alloc(1_001)))
    assert.strictEqual(ends.length, 1)
    assert.match(ends[0]!, /^fault: a frame of 1001 bytes was announced; at most 1000/)
  })

  it.each([-1, 0, 7])("reports a frame length of %i as too short", (bytes) => {
    const { transport, ends } = setUp()
    const frame = Buffer.alloc(12)
    frame.writeInt32BE(bytes)
    transport.receive(frame)
    assert.deepStrictEqual(ends, [`fault: a frame of ${bytes} bytes was announced; that is too short for a request`])
  })

  it.each([
    ["TLS", Buffer.from("1603010100010000fc0303", "hex"), "security.protocol=PLAINTEXT"],
    ["HTTP", Buffer.from("GET /metrics HTTP/1.1\r\n"), "--http-port"]
  ])("names the mistake of who speaks %s", (protocol, bytes, fix) => {
    const { transport, ends } = setUp()
    transport.receive(bytes)
    assert.lengthOf(ends, 1)
    assert.include(ends[0]!, `the client seems to use ${protocol}`)
    assert.include(ends[0]!, fix)
  })

  it("answers what came before a frame that is too long, then closes", async () => {
    const { send, transport, answer, written, ends } = setUp()
    send(OVERLAPS, "a")
    transport.receive(framed(Buffer.alloc(1_001)))
    assert.deepStrictEqual(ends, [])
    await answer("a")
    assert.strictEqual(written(), "a")
    assert.match(ends[0]!, /1001 bytes/)
  })

  it("holds no memory for what stands behind the request that ended it", () => {
    const { transport, budget } = setUp()
    const ending = framed(Buffer.alloc(8, " "))
    const beginning = Buffer.alloc(6)
    beginning.writeInt32BE(900)
    transport.receive(framed(Buffer.alloc(8, " ")))
    transport.hangUp()
    transport.destroyed = false
    transport.receive(Buffer.concat([ending, beginning]))
    assert.strictEqual(budget.heldBytes, 0)
  })

  it("answers in order also where the next request waited for the memory of the last", async () => {
    const { send, answer, written } = setUp(4 * 8)
    send(ALONE, "a")
    send(ALONE, "now")
    await answer("a")
    assert.strictEqual(written(), "a now")
  })

  it("lets no request go first whose connection has ended", () => {
    const { send, transport, turns } = setUp()
    send(OVERLAPS, "a")
    send(OVERLAPS, "b")
    transport.hangUp()
    assert.deepStrictEqual(turns, ["a"])
  })

  it("closes the connection whose request hits a defect", async () => {
    const transport = new MemoryTransport()
    const ends: Array<string> = []
    new Connection(transport, "local", {
      nowMs: () => 0,
      requestBudget: new RequestBudget(400),
      frameBytesMax: 100,
      requestsInFlightMax: IN_FLIGHT_MAX,
      fork: (effect) => Effect.runFork(effect),
      after: () => () => {},
      onPaused: () => {},
      onEnd: (_, reason) => ends.push(reason),
      dispatcher: { traitsOf: () => ({ overlaps: true }), dispatch: () => Effect.die("boom") }
    })
    transport.receive(framed(Buffer.alloc(8)))
    await Effect.runPromise(Effect.yieldNow)
    assert.strictEqual(ends.length, 1)
    assert.isTrue(transport.destroyed)
  })

  it("ends idle connections, those that stall in mid-request and those that read nothing, and no others", async () => {
    const bounds = { idleMs: 1_000, stalledMs: 100 }
    const idle = setUp()
    idle.connection.sweep(0, bounds)
    idle.connection.sweep(1_000, bounds)
    assert.deepStrictEqual(idle.ends, [])
    idle.connection.sweep(1_001, bounds)
    assert.deepStrictEqual(idle.ends, ["orderly: idle"])

    const halfway = setUp()
    halfway.transport.receive(Buffer.from([0, 0, 0, 50, 1]))
    halfway.connection.sweep(0, bounds)
    halfway.connection.sweep(100, { ...bounds, idleMs: 10 })
    assert.deepStrictEqual(halfway.ends, [], "who pauses in a request is not idle, also where the agent stops")
    halfway.connection.sweep(101, bounds)
    assert.match(halfway.ends[0]!, /middle of a request/)

    const deaf = setUp()
    deaf.transport.stalled = true
    deaf.send(ALONE, "a")
    await deaf.answer("a")
    deaf.connection.sweep(0, bounds)
    deaf.connection.sweep(101, bounds)
    assert.match(deaf.ends[0]!, /does not read/)

    const slow = setUp()
    slow.transport.stalled = true
    slow.send(ALONE, "a")
    await slow.answer("a")
    for (let now = 0; now <= 5_400; now += 90) {
      slow.transport.unsent = 10_000 - now
      slow.connection.sweep(now, bounds)
    }
    assert.deepStrictEqual(slow.ends, [], "who reads slowly is neither stalled nor idle")

    const queued = setUp(400)
    queued.budget.tryReserve(100)
    queued.send(ALONE, "a")
    for (let now = 0; now <= 5_000; now += 1_000) queued.connection.sweep(now, bounds)
    assert.deepStrictEqual(queued.ends, [], "who waits for memory is not idle")

    const waiting = setUp()
    waiting.send(ALONE, "a")
    for (let now = 0; now <= 5_000; now += 1_000) waiting.connection.sweep(now, bounds)
    assert.deepStrictEqual(waiting.ends, [], "a long poll is not idle")
  })
})

it("closes later only if the last call still needs it, and never during a request", async () => {
  const { send, answer, timers, ends } = setUp()
  const fire = () => {
    const [callback] = timers.keys()
    timers.delete(callback!)
    callback!()
  }
  for (const name of ["close", "close?"]) {
    send(ALONE, name)
    await answer(name)
  }
  fire()
  send(ALONE, "close")
  fire()
  assert.isEmpty(ends)
  await answer("close")
  fire()
  assert.deepEqual([ends.length, timers.size], [1, 0])
})

describe("a muted connection", () => {
  it("discards queued and later requests with their memory, and still sends an earlier response", async () => {
    const { send, answer, written, started, budget, connection } = setUp()
    send(ALONE, "a")
    send(ALONE, "b")
    connection.mute()
    send(OVERLAPS, "c")
    await answer("a")
    assert.deepStrictEqual([started, written(), budget.heldBytes], [["a"], "a", 0])
  })

  it("blocks a client that keeps sending, such as a producer with acks=0", () => {
    const { send, transport, budget, connection } = setUp(100_000_000, serverLimits.mutedBytesMax)
    connection.mute()
    send(OVERLAPS, "a", serverLimits.mutedBytesMax)
    assert.isFalse(transport.paused)
    send(OVERLAPS, "b")
    assert.deepStrictEqual([transport.paused, budget.heldBytes], [true, 0])
  })
})
