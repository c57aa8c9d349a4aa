/**
 * Measures the CPU time that authorization adds to a produce request, with 10,000 ACLs. The target is at most 2 %. Run
 * it with `npm run bench -- authorization`.
 *
 * Method: the handler's checks are timed in isolation, because they cost less than the noise between two whole runs.
 * They are compared with the CPU time of a whole request on an agent without ACLs. That agent's buckets and database
 * are in memory, so its time is a lower bound.
 */
import { connect } from "node:net"
import { Effect, Logger } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { allowsTopic, authorizeTopic } from "#core/security/requests/access-checks.ts"
import { FULL_ACCESS } from "#core/security/authorization/access.ts"
import { type Authorizer } from "#core/security/authorization/authorizer.ts"
import { assert } from "#core/model/assert.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { encodeRequest } from "#core/protocol/frame.ts"
import { allowedOperations } from "#core/security/rules/acl-policy.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { authorizerOf } from "../../samples/acls.ts"
import { REGIONS, settingsOf, startAgent, type TestAgent } from "../../integration/cluster.ts"
import { type BenchmarkOptions, type Figures, isMet, median, printTable, randomBatch, rounded } from "../benchmark.ts"

const TOPIC = "team-7.orders.created.v1"
const CHECKS = 200_000
const CONNECTIONS = 20
const IN_FLIGHT = 5
const BAR_PERCENT = 2

/** Builds ten ACLs for each team: prefixes of many lengths, literal topics, and a denial on all topics. */
const aclsOf = (count: number): ReadonlyArray<string> =>
  Array.from({ length: count / 10 }, (_, team) => [
    `Allow app-${team} Write Topic team-${team}.+`,
    `Allow app-${team} Read Topic ${TOPIC}`,
    `Deny app-${team} Delete Topic *`,
    `Deny app-${team} Write Topic team-${team}.x${"x".repeat(team % 30)}+`,
    ...[1, 2, 3, 4, 5, 6].map((topic) => `Allow app-${team} Read Topic shared-${team}-${topic}`)
  ]).flat()

const microsSince = (before: NodeJS.CpuUsage): number => {
  const { user, system } = process.threadCpuUsage(before)
  return user + system
}

/** Returns the nanoseconds per check. Each name is a new string without a cached hash, as a decoder would return it. */
const nanosOf = (rounds: number, check: (name: string, index: number) => boolean): number => {
  const bytes = Buffer.from(TOPIC)
  const round = (): number => {
    const names = Array.from({ length: CHECKS }, () => bytes.toString())
    const before = process.threadCpuUsage()
    assert(names.every(check), "the producer may write")
    return (microsSince(before) * 1_000) / CHECKS
  }
  round()
  return rounded(median(Array.from({ length: rounds }, round)), 0)
}

const CALLERS = Array.from({ length: 1_000 }, (_, port) => ({
  principal: "User:app-7",
  peer: `10.0.0.1:${port}`,
  clientId: "c"
}))

/** All the authorization checks that Produce runs for a topic. */
const checksOf =
  ({ log: { state } }: TestAgent, authorizer: Authorizer | undefined) =>
  (name: string, index: number): boolean => {
    const access = authorizer?.accessOf(CALLERS[index % CALLERS.length]!, "Produce") ?? FULL_ACCESS
    const reference = { name, topicId: UUID_ZERO }
    return allowsTopic(state, access, "Write", reference) && authorizeTopic(state, access, "Write", reference)
  }

/**
 * Returns the CPU microseconds per request. The clients run in this process, so they only resend one frame and count
 * the bytes of the responses.
 */
const requestMicros = async (
  { port, metrics: { counters } }: TestAgent,
  records: number,
  turns: number
): Promise<number> => {
  const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: randomBatch(records) }] }]
  const body = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }
  const { chunks } = encodeRequest({ api: Produce, version: 9, correlationId: 1, clientId: "c", body })
  const frames = Buffer.concat(Array.from({ length: IN_FLIGHT }, () => chunks).flat())
  const produce = () =>
    new Promise((resolve, reject) => {
      const socket = connect({ host: "127.0.0.1", port, noDelay: true }).on("close", resolve).on("error", reject)
      let [received, turnBytes] = [0, 0]
      socket.on("data", (bytes: Buffer) => {
        turnBytes ||= IN_FLIGHT * (4 + bytes.readInt32BE(0))
        received += bytes.length
        if (received === turns * turnBytes) socket.destroy()
        else if (received % turnBytes === 0) socket.write(frames)
      })
      socket.write(frames)
    })
  const [before, batchesBefore, requests] = [
    process.threadCpuUsage(),
    counters.produceBatches,
    CONNECTIONS * IN_FLIGHT * turns
  ]
  await Promise.all(Array.from({ length: CONNECTIONS }, produce))
  assert(counters.produceBatches - batchesBefore === requests, "all batches are accepted")
  return rounded(microsSince(before) / requests, 1)
}

const measure = Effect.fnUntraced(function* (quick: boolean) {
  const stores = REGIONS.map((name) => ({ name, region: name, zone: name, store: makeMemoryBucket({ bucket: name }) }))
  const agent = yield* startAgent({
    name: "one",
    region: REGIONS[0],
    settings: settingsOf({}),
    metadata: yield* makeMemoryMetadata,
    stores
  })
  yield* agent.log.submit({ kind: "create-topic", topicId: "7".repeat(32), name: TOPIC, partitions: 1, configs: [] })
  const [rounds, turns] = quick ? [1, 20] : [7, 300]
  yield* Effect.promise(() => requestMicros(agent, 1, turns))
  const request1KiBMicros = yield* Effect.promise(() => requestMicros(agent, 1, turns))
  const request16KiBMicros = yield* Effect.promise(() => requestMicros(agent, 16, turns / 5))
  const offNanos = nanosOf(rounds, checksOf(agent, undefined))
  const authorizer = authorizerOf("enforce", aclsOf(10_000))
  const enforcedNanos = nanosOf(rounds, checksOf(agent, authorizer))
  const client = { principal: "User:app-7", host: "10.0.0.1" }
  const uncached = ({ policy }: Authorizer) =>
    nanosOf(rounds, (name) => allowedOperations(policy, client, topicResource(name)) !== 0)
  return {
    request1KiBMicros,
    request16KiBMicros,
    offNanos,
    enforcedNanos,
    percentOf1KiB: rounded(enforcedNanos / request1KiBMicros / 10),
    percentOf16KiB: rounded(enforcedNanos / request16KiBMicros / 10),
    uncachedNanos: uncached(authorizer),
    uncachedOf100000AclsNanos: uncached(authorizerOf("enforce", aclsOf(100_000)))
  }
})

export const run = async ({ quick }: BenchmarkOptions): Promise<Figures> => {
  const figures = await Effect.runPromise(measure(quick).pipe(Effect.scoped, Effect.provide(Logger.layer([]))))
  const rows = Object.entries(figures).map(([name, value]) => [name, String(value)])
  printTable([["", "figure"], ...rows, [`at most ${BAR_PERCENT} %`, isMet(figures.percentOf1KiB, BAR_PERCENT)]])
  return figures
}
