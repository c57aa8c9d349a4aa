/**
 * Registers an agent under its name. Only one live agent has a given name at a time.
 *
 * Invariant: an agent that renews its membership keeps its name. After an agent is killed, the next agent with that
 * name waits until the old membership has expired. The wait is at most the old membership's TTL, or
 * `portLimits.membershipOfNameEndMs` if the database's clock has been set back.
 *
 * There is one exception. A running agent loses its name to a new agent if the running agent's TTL is longer than
 * `membershipOfNameEndMs`, and also longer than twice the new agent's TTL.
 */
import { Effect, Schedule, Schema } from "effect"
import { limits } from "#core/model/limits.ts"
import { type AgentRegistration, MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { regionLimits } from "./limits.ts"

type Store = MetadataStore["Service"]

export class NameTaken extends Schema.TaggedError<NameTaken>()("NameTaken", {
  name: Schema.String,
  region: Schema.String,
  /** The address that the other agent advertises to clients. */
  address: Schema.String
}) {
  override get message(): string {
    return (
      `the name "${this.name}" is taken by an agent that runs at ${this.address} in region ${this.region}: ` +
      "give this agent a different --name, or stop the other agent"
    )
  }
}

/** Registers the agent, waiting for its name to become free, and returns its node id. */
export const registerAgent = Effect.fnUntraced(function* (
  store: Store,
  agent: AgentRegistration,
  ttlMs: number
): Effect.fn.Return<number, MetadataError | NameTaken> {
  let deadlineMs: number | undefined
  while (true) {
    const nodeId = yield* withRetries(store.register(agent, ttlMs))
    if (nodeId !== "taken") return nodeId
    const holder = yield* findNameOwner(store, agent.name)
    const nowMs = yield* monotonicMs
    if (deadlineMs === undefined) {
      // Wait a third longer than the TTL, because the killed agent's last renewal may still have been in flight.
      deadlineMs = nowMs + Math.ceil((ttlMs * 4) / 3)
      yield* logEvent("agent.name_in_use", { by: holder?.address })
    } else if (holder !== undefined && nowMs >= deadlineMs) return yield* holder
    yield* Effect.sleep(regionLimits.agentNameCheckMs)
  }
})

/**
 * Looks up the agent that has the name. Returns undefined if that agent's membership has just expired, or if the
 * database does not respond.
 */
const findNameOwner = (store: Store, name: string): Effect.Effect<NameTaken | undefined> =>
  store.agents.pipe(
    Effect.timeout(limits.metadataTimeoutMs),
    Effect.map((agents) => agents.find((agent) => agent.name === name)),
    Effect.map(
      (agent) => agent && new NameTaken({ name, region: agent.region, address: `${agent.host}:${agent.port}` })
    ),
    Effect.orElseSucceed(() => undefined)
  )

/** Retries a database call of a starting agent a limited number of times, as long as the error is retryable. */
export const withRetries = <A>(call: Effect.Effect<A, MetadataError>): Effect.Effect<A, MetadataError> =>
  call.pipe(
    Effect.timeoutOrElse({
      duration: limits.metadataTimeoutMs,
      orElse: () => {
        const cause = new Error(`no response in ${limits.metadataTimeoutMs} ms`)
        return new MetadataError({ reason: "TimedOut", outcome: "indefinite", operation: "register", cause })
      }
    }),
    Effect.tapError((error) => logEvent("agent.registration_failed", { why: error.message })),
    Effect.retry({
      while: (error) => error.isRetryable,
      times: regionLimits.membershipRegisterAttemptsMax - 1,
      schedule: Schedule.min([Schedule.exponential("100 millis"), Schedule.spaced("2 seconds")]).pipe(Schedule.jittered)
    })
  )
