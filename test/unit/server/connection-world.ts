/**
 * A connection on an in-memory transport, with a dispatcher whose requests the test completes. By default, a request
 * has 8 bytes: its kind, and then its name.
 */
import { Effect } from "effect"
import { RequestBudget } from "#core/server/request-budget.ts"
import { Connection } from "#core/server/connection.ts"
import { type ResponseFrame, type Hangup } from "#core/server/request.ts"
import { framed, MemoryTransport } from "./memory-transport.ts"

export const OVERLAPS = 0
export const ALONE = 1
export const UNORDERED = 2
export const HOLDS_UNTIL_DURABLE = 3
export const IN_FLIGHT_MAX = 64
export const UNORDERED_MAX = 3

/** Small requests, including all of the default size, get a quarter of `budgetBytes`. */
export const setUp = (budgetBytes = 1_000_000, frameBytesMax = 1_000) => {
  const transport = new MemoryTransport()
  const budget = new RequestBudget(budgetBytes)
  const started: Array<string> = []
  const ends: Array<string> = []
  const interrupted: Array<string> = []
  const held: Array<string> = []
  const longPollsEnded: Array<string> = []
  const turns: Array<string> = []
  const budgets = new Map<string, () => void>()
  const parks = new Map<string, () => void>()
  const finish = new Map<string, (answer: ResponseFrame | Hangup) => void>()
  const timers = new Map<() => void, number>()
  const log = { seq: 0, seenSeqs: [] as Array<number> }
  let pauses = 0
  const connection = new Connection(transport, "local", {
    nowMs: () => 0,
    requestBudget: budget,
    frameBytesMax,
    requestsInFlightMax: IN_FLIGHT_MAX,
    unorderedRequestsMax: UNORDERED_MAX,
    fork: (effect) => Effect.runFork(effect),
    after: (ms, callback) => {
      timers.set(callback, ms)
      return () => timers.delete(callback)
    },
    onPaused: () => {
      pauses += 1
    },
    onEnd: (_, reason, manner) => ends.push(`${manner}: ${reason}`),
    dispatcher: {
      appliedSeq: () => log.seq,
      traitsOf: (head) => {
        const kind = head.readInt16BE(0)
        return {
          overlaps: kind !== ALONE,
          isUnordered: kind === UNORDERED,
          holdsUntilDurable: kind === HOLDS_UNTIL_DURABLE
        }
      },
      dispatch: (frame, _, { hold, takeBudget, park, closeLater, onEndLongPolls, order, seenSeq }) =>
        Effect.callback<ResponseFrame | Hangup>((resume) => {
          const name = frame.toString("latin1", 2, 8).trim()
          if (name.startsWith("own")) budgets.set(name, takeBudget())
          if (name.startsWith("close")) closeLater(2_000, () => name === "close")
          parks.set(name, park)
          onEndLongPolls(() => longPollsEnded.push(name))
          order.whenFirst(() => order.isFirst && turns.push(name))
          started.push(name)
          log.seenSeqs.push(seenSeq)
          hold(() => held.push(name))
          finish.set(name, (answer) => resume(Effect.succeed(answer)))
          if (name === "now") resume(Effect.succeed({ chunks: [Buffer.from(name)] }))
          return Effect.sync(() => interrupted.push(name))
        })
    }
  })
  const send = (kind: number, name: string, bytes = 8) => {
    const body = Buffer.alloc(bytes, " ")
    body.writeInt16BE(kind)
    body.write(name, 2, "latin1")
    transport.receive(framed(body))
  }
  const answer = async (name: string) => {
    finish.get(name)!({ chunks: [Buffer.from(name)] })
    await Effect.runPromise(Effect.yieldNow)
  }
  const written = () => transport.written.map(String).join(" ")
  const all = {
    log,
    transport,
    budget,
    budgets,
    parks,
    connection,
    started,
    ends,
    interrupted,
    held,
    longPollsEnded,
    turns,
    finish,
    send,
    answer,
    written,
    timers
  }
  return { ...all, pauses: () => pauses }
}
