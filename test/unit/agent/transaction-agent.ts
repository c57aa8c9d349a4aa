/**
 * The handlers of an agent that is not the sequencer, over a log in memory and a test clock. Requests pass through the
 * wire format, so they have the defaults of their version. Batches are committed without a bucket.
 */
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type AgentServices, type Handler } from "#core/agent/handler.ts"
import { followAborts } from "#core/agent/late-requests/recent-aborts.ts"
import { defaultSettings, type Settings } from "#core/config/settings.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Command } from "#core/log/format/command.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type Client, UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { ProducerAdmission } from "#core/produce/admission/producer-admission.ts"
import { ProducerWindows } from "#core/server/producer-window.ts"
import { type SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { encodeRequest, LENGTH_PREFIX_BYTES } from "#core/protocol/frame.ts"
import { type Api, type RequestInput, type RequestOf, type ResponseOf } from "#core/protocol/schema.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { ProduceOrder } from "#core/server/produce-order.ts"
import { RefusalLog } from "#core/server/refusal-log.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { NO_SPREADING } from "../../fakes/fixed-routes.ts"
import { decodeRequest } from "../../samples/kafka-requests.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { CoordinatorWorld } from "../groups/coordinator/coordinator-world.ts"
import { commitOf, runOf, settle } from "../log/log-builders.ts"
import { SHORT_PRODUCER_IDS } from "../log/features/transactions/transaction-driver.ts"

const SELF = { nodeId: 2, agentId: 2, host: "self", port: 9092, rack: "a" }

export const makeTransactionAgent = Effect.fnUntraced(function* (
  options: { readonly settings?: Partial<Settings> } = {}
) {
  const world = new CoordinatorWorld(options.settings)
  const { state } = world
  settle(state, [{ kind: "raise-format", level: FORMAT_LEVEL }, SHORT_PRODUCER_IDS])
  yield* world.add()
  const { coordinator } = yield* world.add()
  world.sequence(0)
  yield* TestClock.adjust(100)
  const agent = {
    isAdvertised: true,
    heldBudgets: 0,
    lister: SELF,
    wouldClose: () => false,
    onBarrier: (): unknown => undefined
  }
  const submitted: Array<Command["kind"]> = []
  const inner = world.log()
  const log: CommitLog["Service"] = {
    ...inner,
    barrier: Effect.suspend(() => (agent.onBarrier(), inner.barrier)),
    submit: (command) => Effect.suspend(() => (submitted.push(command.kind), inner.submit(command)))
  }
  const buffer: SegmentBuffer["Service"] = {
    markLost: () => {},
    isForwarded: () => false,
    append: (batches, resolved) => {
      const runs = batches.map(({ summary, partition }) => runOf([summary], { partition }))
      submitted.push("commit-segment")
      const [result] = settle(state, [commitOf(state.seq, runs)])
      resolved("runs" in result! ? result.runs.flat() : [])
    }
  }
  const services = {
    log,
    coordinator,
    buffer,
    clock: yield* Clock.Clock,
    settings: { ...defaultSettings, ...options.settings },
    refusals: new RefusalLog(yield* Clock.Clock),
    recentAborts: yield* followAborts(log),
    producerAdmission: new ProducerAdmission(state, () => 0),
    producerWindows: new ProducerWindows(),
    spreading: NO_SPREADING,
    writeHold: { isActive: () => false },
    metrics: { counters: {} },
    traffic: { of: () => ({}) },
    clients: { rowOf: () => undefined },
    cluster: {
      selfNodeId: SELF.agentId,
      nodeIdAt: () => SELF.nodeId,
      isAdvertised: () => agent.isAdvertised,
      leaders: () => [SELF],
      leaderOf: (_listener: string, key: string) => (key === "groups" ? agent.lister : SELF)
    }
  } as unknown as AgentServices
  const logs = new LogCollector()

  let nextPort = 50_000
  const connect = (client: Client = UNKNOWN_CLIENT) => ({
    client,
    peer: `127.0.0.1:${nextPort++}`,
    history: new ConnectionHistory({ seq: state.seq, atMs: 0 })
  })
  let connection = connect()
  /** Makes `send` use this connection from now on. */
  const use = (next: typeof connection): void => void (connection = next)

  /** Sends a request that arrived at `seenSeq`, and lets time pass until the request has its response. */
  const send = Effect.fnUntraced(function* <A extends Api>(
    { api, make }: Handler<A>,
    apiVersion: number,
    body: RequestInput<A>,
    seenSeq: number = state.seq
  ) {
    const { chunks } = encodeRequest({ api, version: apiVersion, correlationId: 1, clientId: "app", body })
    const request = decodeRequest(Buffer.concat(chunks).subarray(LENGTH_PREFIX_BYTES)).body as RequestOf<A>
    const context = {
      apiVersion,
      seenSeq,
      clientId: "app",
      listener: "local",
      ...connection,
      requestNumber: connection.history.noteArrival(0),
      principal: "User:app",
      order: new ProduceOrder(undefined),
      takeBudget: () => (agent.heldBudgets++, () => agent.heldBudgets--),
      park: () => {},
      closeLater: (_ms: number, isNeeded: () => boolean) => (agent.wouldClose = isNeeded)
    } as unknown as RequestContext
    const handled = Effect.suspend(() => make(services)(request, context)).pipe(Effect.provide(logs.layer))
    const fiber = yield* Effect.forkChild(handled, { startImmediately: true })
    while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust(100)
    return (yield* Fiber.join(fiber)) as ResponseOf<A>
  })
  return { world, state, agent, coordinator, submitted, logs, send, connect, use }
})
