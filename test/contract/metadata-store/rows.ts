/** Helpers that all parts of the metadata store contract share, to build, write and read log rows. */
import { assert } from "@effect/vitest"
import { Cause, Effect, Exit, type Scope } from "effect"
import { portLimits } from "#core/ports/limits.ts"
import {
  type AgentRegistration,
  type LogRow,
  type MetadataError,
  type MetadataStore,
  type NewRow,
  type RowSpan
} from "#core/ports/metadata-store.ts"

export type Store = MetadataStore["Service"]

/** Creates a separate, empty store for each test. */
export type Make = Effect.Effect<Store, MetadataError, Scope.Scope>

export const nonceOf = (n: number): string => n.toString(16).padStart(32, "0")

export const rowOf = (seq: number, change: Partial<NewRow> = {}): LogRow => ({
  shard: 0,
  seq,
  epoch: 0,
  nonce: nonceOf(seq),
  prevNonce: nonceOf(seq - 1),
  isKept: false,
  entry: Buffer.from(`entry ${seq}`),
  ...change
})

/** Returns the rows of `rowOf` from `firstSeq` to `lastSeq`, as an anchor or as the argument of `confirm`. */
export const spanOf = (firstSeq: number, lastSeq = firstSeq): RowSpan & { readonly shard: number } => ({
  shard: 0,
  lastSeq,
  nonces: Array.from({ length: lastSeq - firstSeq + 1 }, (_, index) => nonceOf(firstSeq + index))
})

export const seqsOf = (store: Store): Effect.Effect<ReadonlyArray<number>, MetadataError> =>
  Effect.map(readAll(store), (rows) => rows.map(({ seq }) => seq))

/** Appends rows 1 to `count`. */
export const fill = (store: Store, count: number, shard = 0): Effect.Effect<void, MetadataError> =>
  Effect.forEach(
    Array.from({ length: count }, (_, index) => rowOf(index + 1, { shard })),
    (row) => store.append(row),
    { discard: true }
  )

export const readAll = (store: Store, after = 0, limit: number = portLimits.logRowsPerRead) =>
  store.read({ shard: 0, after, limit })

/** Asserts that the call dies with a defect (a programming error), instead of failing with a `MetadataError`. */
export const assertDies = (call: Effect.Effect<unknown, MetadataError>): Effect.Effect<void> =>
  Effect.map(Effect.exit(call), (exit) => assert.isTrue(Exit.isFailure(exit) && Cause.hasDies(exit.cause)))

/** Writes a complete checkpoint, one chunk at a time. */
export const writeCheckpoint = (
  store: Store,
  checkpoint: { readonly shard: number; readonly seq: number; readonly chunks: ReadonlyArray<Uint8Array> }
): Effect.Effect<void, MetadataError> => {
  const { shard, seq, chunks } = checkpoint
  return Effect.forEach(
    chunks,
    (body, chunk) => store.writeCheckpointChunk({ shard, seq, chunk, chunkCount: chunks.length, body }),
    { discard: true }
  )
}

/** Repeats the deletion until no matching chunk is left. Returns the number of deleted chunks. */
export const deleteCheckpoints = Effect.fnUntraced(function* (
  store: Store,
  options: { readonly shard: number; readonly before: number; readonly which?: "incomplete"; readonly except?: number }
) {
  let deleted = 0
  for (;;) {
    const some = yield* store.deleteCheckpoints({ which: "all", ...options })
    assert.isAtMost(some, portLimits.checkpointChunksPerDelete)
    deleted += some
    if (some < portLimits.checkpointChunksPerDelete) return deleted
  }
})

export const agentOf = (name: string, session: number): AgentRegistration => ({
  name,
  session: nonceOf(session),
  region: "east",
  zone: "east-1",
  host: `${name}.example`,
  port: 9_092,
  peerHost: `${name}.peer.example`,
  peerPort: 7_092
})
