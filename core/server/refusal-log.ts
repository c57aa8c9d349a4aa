/**
 * Logs warnings about clients whose requests are rejected, in cases where the client library does not show
 * the real reason. These clients retry constantly, so each client is logged once per `serverLimits.refusalLogMs`.
 */
import { type Clock, Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { NO_ROOM_FOR_TOPICS } from "#core/log/state/state-size.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { hostOfPeer } from "#core/model/host.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { serverLimits } from "./limits.ts"
import { type RequestContext } from "./reply.ts"

type Client = Pick<RequestContext, "peer"> & { readonly clientId?: string | null }
type Principal = Pick<RequestContext, "principal" | "peer">

export class RefusalLog {
  readonly #clock: Clock.Clock
  readonly #limiter = new LogLimiter({ pauseMs: serverLimits.refusalLogMs, keysMax: serverLimits.refusedClientsMax })

  constructor(clock: Clock.Clock) {
    this.#clock = clock
  }

  tooManyTransactionalIds({ principal, peer }: Principal, transactionalId: string): Effect.Effect<void> {
    const fix = `reuse transactional ids, raise the limit of ${truncate(principal)} in max.transactional.ids.per.principal.overrides, or lower transactional.id.expiration.ms`
    const fields = { principal: truncate(principal), transactionalId: truncate(transactionalId), fix }
    // Leave out the client id, which the Java client derives from the transactional id.
    return this.#warn("transaction.id_limit_reached", { peer }, fields)
  }

  /** librdkafka reports only a timeout for such an id, and kafkajs reports a missing group coordinator. */
  invalidTransactionalId(client: Client, transactionalId: string, fix: string): Effect.Effect<void> {
    return this.#warn("transaction.id_refused", client, { transactionalId: truncate(transactionalId), fix })
  }

  /** Clients do not learn the maximum, and librdkafka and kafkajs report a config name that does not exist. */
  transactionTimeoutTooLong(
    client: Client,
    transactionalId: string,
    { timeoutMs, maxMs }: { readonly timeoutMs: number; readonly maxMs: number }
  ): Effect.Effect<void> {
    return this.#warn("transaction.timeout_refused", client, {
      transactionalId: truncate(transactionalId),
      fix: `lower the producer's transaction.timeout.ms to ${maxMs}, or raise the cluster's transaction.max.timeout.ms to ${timeoutMs}`
    })
  }

  transactionTooLarge(client: Client, transactionalId: string): Effect.Effect<void> {
    const { transactionPartitionsMax, transactionBytesMax, openTransactionsBytesMax } = logLimits
    return this.#warn("transaction.too_large", client, {
      transactionalId: truncate(transactionalId),
      fix: `use smaller transactions: one may have ${transactionPartitionsMax} partitions (transactionPartitionsMax) and ${transactionBytesMax} bytes of partitions and offsets (transactionBytesMax), and all together ${openTransactionsBytesMax} bytes (openTransactionsBytesMax)`
    })
  }

  /** AddPartitionsToTxn has no field for a message, so the client sees only POLICY_VIOLATION. */
  transactionOnForwardedTopic(client: Client, transactionalId: string, topic: string): Effect.Effect<void> {
    return this.#warn("mirror.transaction_refused", client, {
      transactionalId: truncate(transactionalId),
      topic,
      fix: "keep this producer at the source: a transactional producer moves at the promotion"
    })
  }

  /** Some responses have no field for a message, so the client sees only an authorization error. */
  changeOnReadOnlyAgent(client: Client, api: string): Effect.Effect<void> {
    return this.#warn("request.refused_as_read_only", client, {
      api,
      fix: "give this client the bootstrap address of the production agents"
    })
  }

  /** Metadata has no field for a message, so the client sees only POLICY_VIOLATION. */
  noRoomForTopic({ peer }: Client, topic: string): Effect.Effect<void> {
    return this.#warn("topic.limit_reached", { peer }, { topic, fix: NO_ROOM_FOR_TOPICS })
  }

  commitMarker(client: Client): Effect.Effect<void> {
    return this.#warn("transaction.commit_marker_refused", client, {
      fix: "let the producer commit the transaction, or abort it with kafka-transactions.sh"
    })
  }

  /**
   * Warns about a client that fetches an internal topic. Burrow and other tools monitor groups by reading
   * `__consumer_offsets`.
   */
  internalTopicReader(client: Client): Effect.Effect<void> {
    return this.#warn("fetch.internal_topic_refused", client, {
      fix: "take the lag of consumer groups from the metric meridian_consumer_group_lag, or from `meridian group list`"
    })
  }

  tooManyProducers({ principal, peer }: Principal): Effect.Effect<void> {
    const fix =
      "let the application keep its producers, or name it in max.producers.per.principal.overrides. If meridian status shows all_producers as full, give all agents more memory"
    // Leave out the client id. The Java client gives each producer a different one, which would defeat the rate limit.
    return this.#warn("produce.producer_limit_reached", { peer }, { principal: truncate(principal), fix })
  }

  #warn(event: EventName, client: Client, fields: Readonly<Record<string, string>>): Effect.Effect<void> {
    return Effect.suspend(() => {
      const { peer } = client
      const clientId = truncate(client.clientId ?? "")
      // Leave out the port, which changes with each attempt.
      const host = hostOfPeer(peer)
      return this.#limiter.admit(`${event} ${host} ${clientId}`, monotonicMsOf(this.#clock)) === undefined
        ? Effect.void
        : logEvent(event, { clientId, peer, ...fields })
    })
  }
}
