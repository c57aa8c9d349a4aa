/**
 * The Produce handler over a log state, with a segment buffer that accepts and records all batches. A job of the
 * `Workers` port completes or fails when the test says so.
 */
import { Clock, Deferred, Effect, Fiber } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { produce } from "#core/agent/handlers/00-produce.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { TopicTraffic } from "#core/agent/topic-traffic.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { inlineWorkers, WorkerLost, Workers } from "#core/ports/workers.ts"
import { ProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { ProducerWindows } from "#core/server/producer-window.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { ProduceOrder } from "#core/server/produce-order.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { NO_SPREADING } from "../../fakes/fixed-routes.ts"
import { createTopicOf, NOW_MS, settle, stateWithTopic } from "../log/log-builders.ts"

/** A request starts one job in each turn of the event loop. */
const settled = Effect.repeat(Effect.yieldNow, { times: 10 })

export const setUp = Effect.fnUntraced(function* (configs: Array<[string, string]> = [], partitions = 8) {
  const state = stateWithTopic()
  settle(state, [{ ...createTopicOf("events", 2, partitions), configs }])
  const agent = { isAdvertised: true, threadMs: 0, databaseMs: NOW_MS }
  const appended: Array<SegmentBatch> = []
  const lost: Array<SegmentBatch> = []
  const services = {
    log: { state, databaseMs: () => agent.databaseMs },
    clock: yield* Clock.Clock,
    cluster: { selfNodeId: 1, isAdvertised: () => agent.isAdvertised, servesPinned: () => false },
    metrics: { counters: {} },
    producerAdmission: new ProducerAdmission(state, () => 0),
    producerWindows: new ProducerWindows(),
    spreading: NO_SPREADING,
    writeHold: { isActive: () => false },
    traffic: new TopicTraffic(1, () => true),
    clients: { rowOf: () => undefined },
    buffer: {
      isForwarded: () => false,
      append: (batches: ReadonlyArray<SegmentBatch>, onResolved: (outcomes: unknown) => void) => {
        appended.push(...batches)
        onResolved(batches.map(() => ({ result: "accepted", baseOffset: 0, appendTimeMs: -1 })))
      },
      markLost: (batch: SegmentBatch) => lost.push(batch)
    }
  } as unknown as AgentServices
  const jobs: Array<Deferred.Deferred<void, WorkerLost>> = []
  const workers: Workers = {
    start: inlineWorkers.start,
    run: Effect.fnUntraced(function* (job, input, onBusy) {
      const output = job.run(input)
      jobs.push(yield* Deferred.make<void, WorkerLost>())
      yield* Deferred.await(jobs.at(-1)!)
      onBusy?.(1)
      return output
    })
  }
  const history: { keepsOrderInMove?: boolean } = {}
  let order: ProduceOrder | undefined
  /** Starts a request with one batch for each partition, and returns its error codes or its reason to hang up. */
  const send = (batches: ReadonlyArray<Buffer>, acks = -1, changes: Partial<RequestContext> = {}) => {
    order = new ProduceOrder(order)
    const countWork = (ms: number) => (agent.threadMs += ms)
    const context = {
      principal: "User:ANONYMOUS",
      apiVersion: 9,
      order,
      peer: "10.0.0.1:1",
      history,
      countWork,
      park: () => {},
      client: UNKNOWN_CLIENT,
      takeBudget: () => () => {},
      ...changes
    }
    const partitionData = batches.map((records, index) => ({ index, records }))
    const request = { acks, transactionalId: null, topicData: [{ name: "events", topicId: UUID_ZERO, partitionData }] }
    return produce
      .make(services)(request, context as unknown as RequestContext)
      .pipe(
        Effect.map(
          (reply) =>
            (reply as ResponseInput<typeof Produce>).responses?.[0]!.partitionResponses.map(
              ({ errorCode }) => errorCode
            ) ?? reply
        ),
        Effect.provideService(Workers, workers),
        Effect.forkChild({ startImmediately: true }),
        Effect.tap(settled)
      )
  }
  const complete = (index: number) => Effect.andThen(Deferred.succeed(jobs[index]!, undefined), Effect.yieldNow)
  const lose = (index: number) =>
    Effect.andThen(Deferred.fail(jobs[index]!, new WorkerLost({ message: "it crashed" })), settled)
  const finish = Effect.fnUntraced(function* <A>(fiber: Fiber.Fiber<A>) {
    while (fiber.pollUnsafe() === undefined) yield* Effect.andThen(Effect.forEach([...jobs.keys()], complete), settled)
    return yield* Fiber.join(fiber)
  })
  return { state, agent, history, appended, lost, jobs, send, complete, lose, finish }
})
