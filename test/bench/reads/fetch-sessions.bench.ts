/**
 * Measures how the cost of a fetch grows with the number of partitions in its session, when only one partition is busy.
 * The target is at most twice the cost of a session with one partition.
 *
 * Method: the agent's own dispatcher runs on a real log state in this process, without sockets, buckets or a database.
 * In each round, a fetch waits until an entry with one record is applied. The time covers the fetch and its response,
 * but not applying the entry. The figures are medians over many rounds.
 */
import { Effect } from "effect"
import { fetchFrame, makeFetchAgent, partitionsAt, readAnswer } from "../../unit/fetch/fetch-agent.ts"
import { type BenchmarkOptions, type Figures, isMet, median, printTable, rounded } from "../benchmark.ts"

const BAR = 2
const BUSY = 0
const SIZES = [1, 10, 100, 1_000]

const measure = async (partitions: number, rounds: number): Promise<number> => {
  const { append, notify, dispatch, release } = makeFetchAgent(partitions)
  const ask = (frame: Buffer) => Effect.runPromise(dispatch(frame))
  const all = partitionsAt(...Array.from({ length: partitions }, (_, partition) => [partition, 0] as const))
  const opened = await ask(fetchFrame({ sessionId: 0, sessionEpoch: 0, topics: all, maxWaitMs: 0 }))
  const { sessionId } = readAnswer(opened)
  if (sessionId === 0) throw new Error("no session was made")
  const tookUs: Array<number> = []
  for (let round = 0; round < rounds; round++) {
    const topics = round === 0 ? [] : partitionsAt([BUSY, round])
    const frame = fetchFrame({ sessionId, sessionEpoch: round + 1, topics })
    const begunAt = process.hrtime.bigint()
    const waiting = ask(frame)
    const waitingUs = Number(process.hrtime.bigint() - begunAt) / 1_000
    const applied = append(BUSY)
    const appliedAt = process.hrtime.bigint()
    notify(applied)
    const answered = await waiting
    tookUs.push(waitingUs + Number(process.hrtime.bigint() - appliedAt) / 1_000)
    if (!("chunks" in answered) || answered.chunks.length < 2) throw new Error("an answer without the record")
    release()
  }
  return median(tookUs.slice(rounds / 4))
}

export const run = async ({ quick }: Pick<BenchmarkOptions, "quick">): Promise<Figures> => {
  const rounds = quick ? 400 : 20_000
  const figures: Record<string, number> = {}
  // This run warms up the code for all sizes.
  await measure(1, rounds)
  for (const partitions of SIZES) figures[`partitions${partitions}Us`] = rounded(await measure(partitions, rounds), 1)
  const one = figures["partitions1Us"]!
  printTable([
    ["partitions in the session", "us a fetch", "times one", `<= ${BAR}`],
    ...SIZES.map((partitions) => {
      const us = figures[`partitions${partitions}Us`]!
      return [String(partitions), us.toFixed(1), (us / one).toFixed(2), isMet(us / one, BAR)]
    })
  ])
  return figures
}
