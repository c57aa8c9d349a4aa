/**
 * Measures the time that quotas add to a request in four cases: no quota, a quota for another client, a byte rate quota
 * for this client, and an additional request time quota. It also measures the memory of 10,000 clients with quotas.
 *
 * Method: the agent's own quota accounting runs around an empty request. The figures are medians over the rounds after
 * a warm-up. Run it with `npm run bench -- quotas`.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { Clock, Effect } from "effect"
import { makeRequestQuotas, type RequestQuotas } from "#core/agent/quotas/request-quotas.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type BenchmarkOptions, type Figures, median, printTable, rounded } from "../benchmark.ts"

const ROUNDS = 15
const REQUESTS = 200_000
const REQUEST_BYTES = 16_384

type Quota = readonly [entity: string, configs: Readonly<Record<string, string>>]

setFlagsFromString("--expose-gc")
const collect = runInNewContext("gc") as () => void

const usedBytes = (): number => {
  for (let times = 0; times < 3; times += 1) collect()
  return process.memoryUsage().heapUsed
}

/** A log that holds these quotas and nothing else. */
const logOf = (quotas: ReadonlyArray<Quota>): CommitLog["Service"] => {
  const byName = new Map(quotas.map(([name, configs]) => [name, new Map(Object.entries(configs))]))
  const state = {
    configured: () => quotas.map(([name]) => ({ type: "quota", name })),
    configsOf: ({ name }: { readonly name: string }) => byName.get(name)
  }
  return { state, onApplied: () => () => {} } as unknown as CommitLog["Service"]
}

const request = (quotas: RequestQuotas, clientId: string): number => {
  const counted = quotas.begin(Produce, { principal: "User:bench", clientId }, REQUEST_BYTES)
  if (counted === undefined) return 0
  counted.onWaiting()
  return counted.complete(100)
}

const nanosPerRequest = (quotas: RequestQuotas): number => {
  const startedMs = performance.now()
  for (let index = 0; index < REQUESTS; index += 1) request(quotas, "producer-1")
  return ((performance.now() - startedMs) * 1e6) / REQUESTS
}

const CASES: Readonly<Record<string, ReadonlyArray<Quota>>> = {
  noQuotaNanos: [],
  quotaOfAnotherNanos: [['[["client-id","other"]]', { producer_byte_rate: "1000000" }]],
  quotaNanos: [['[["client-id",null]]', { producer_byte_rate: "1e15" }]],
  twoQuotasNanos: [['[["client-id",null]]', { producer_byte_rate: "1e15", request_percentage: "1e9" }]]
}

const measure = Effect.fnUntraced(function* (rounds: number) {
  const clock = yield* Clock.Clock
  const figures: Record<string, number> = {}
  for (const [name, quotas] of Object.entries(CASES)) {
    const made = yield* makeRequestQuotas(logOf(quotas), clock)
    nanosPerRequest(made)
    figures[name] = rounded(median(Array.from({ length: rounds }, () => nanosPerRequest(made))), 0)
  }
  const many = yield* makeRequestQuotas(logOf(CASES["quotaNanos"]!), clock)
  const before = usedBytes()
  for (let index = 0; index < 3 * agentLimits.quotaClientsMax; index += 1) request(many, `client-${index}`)
  figures["clientBytes"] = rounded((usedBytes() - before) / agentLimits.quotaClientsMax, 0)
  // This call keeps `many` reachable, so that it is not garbage collected before the measurement above.
  request(many, "one more")
  return figures
})

export const run = async ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const figures = await Effect.runPromise(Effect.scoped(measure(quick ? 3 : ROUNDS)))
  printTable([["", "figure"], ...Object.entries(figures).map(([name, value]) => [name, String(value)])])
  return figures
}
