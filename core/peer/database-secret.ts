/**
 * The secret with which agents authenticate and encrypt their connections without any configuration. It is the
 * pre-shared key of TLS 1.3 on the peer port. Whoever can read the database is therefore a member of the cluster.
 *
 * The first agent generates the secret. It is stored as the only checkpoint chunk of a reserved shard, for two reasons:
 * - A chunk is written with put-if-absent, so agents that start at the same time agree on one secret.
 * - The archive copies only real shards, so no bucket has the secret, and a rebuilt database gets a new one.
 *
 * Agents read the row periodically. If an operator has deleted it or a failover has lost it, they agree on a new secret.
 * An agent that cannot reach the database keeps the secret that it has.
 */
import { randomBytes } from "node:crypto"
import { Effect, Layer } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { retryAtStart } from "#core/log/retry.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { peerLimits } from "./limits.ts"
import { PeerSecurity } from "./peer-security.ts"

const SECRET_BYTES = 32

/** This key is a stored format. */
export const SECRET_ROW = { shard: 2 ** 31 - 1, seq: 1, chunk: 0 }

const readOrCreateSecret = Effect.fnUntraced(function* (
  store: MetadataStore["Service"]
): Effect.fn.Return<Buffer, MetadataError> {
  for (;;) {
    const stored = yield* store.readCheckpointChunk(SECRET_ROW)
    if (stored !== undefined) return Buffer.from(stored)
    yield* store.writeCheckpointChunk({ ...SECRET_ROW, chunkCount: 1, body: randomBytes(SECRET_BYTES) })
  }
})

/** Adds the secret to the `PeerSecurity` that the topology configures. */
export const layer: Layer.Layer<never, CommitLogError, FollowedLog> = Layer.effect(
  PeerSecurity,
  Effect.gen(function* () {
    const { store } = yield* FollowedLog
    let secret = yield* retryAtStart(readOrCreateSecret(store))
    const refresh = Effect.flatMap(readOrCreateSecret(store), (stored) => {
      if (stored.equals(secret)) return Effect.void
      secret = stored
      return logEvent("peer.secret_changed")
    })
    // Other tasks report that the database is unavailable.
    yield* startBackgroundTask({ work: Effect.ignore(refresh), pauseMs: peerLimits.secretCheckMs, pausesFirst: true })
    const { mode, secrets, tls } = yield* PeerSecurity
    return { mode, secrets, tls, databaseSecret: () => secret }
  })
)
