/**
 * Builds a metadata store that sends all of its calls through one function: to a thread, over a connection, or through
 * a decorator.
 *
 * The SQLite thread loads this file and must not load Effect, so types are imported with `import type` (see worker.ts).
 */
import type { Effect } from "effect/Effect"
import type { MetadataCalls, MetadataError } from "#core/ports/metadata-store.ts"

type Store = MetadataCalls
export type Operation = keyof Store
export type Arguments<O extends Operation> = Store[O] extends (...args: infer Args) => unknown ? Args : []
export type Result<O extends Operation> = Store[O] extends
  | Effect<infer A, MetadataError>
  | ((...args: Arguments<O>) => Effect<infer A, MetadataError>)
  ? A
  : never

/** The operations of a store that responds at once: in memory, or on the SQLite thread. */
export type SyncOperations = { readonly [O in Operation]: (...args: Arguments<O>) => Result<O> }

/** Each class has its own connections, so that one kind of work cannot queue behind another (call-classes.ts). */
export type CallClass = "append" | "member" | "request" | "bulk-write" | "bulk-read" | "bulk-delete"

/** An operation that `isEffect` has no arguments, and is an effect instead of a function. */
export const OPERATIONS: {
  readonly [O in Operation]: {
    readonly kind: "read" | "write"
    readonly callClass: CallClass
  } & (Store[O] extends Effect<unknown, MetadataError> ? { readonly isEffect: true } : { readonly isEffect?: never })
} = {
  append: { kind: "write", callClass: "append" },
  read: { kind: "read", callClass: "request" },
  confirm: { kind: "read", callClass: "request" },
  discard: { kind: "write", callClass: "request" },
  verifyPrimary: { kind: "read", callClass: "request", isEffect: true },
  serverId: { kind: "read", callClass: "request", isEffect: true },
  now: { kind: "read", callClass: "request", isEffect: true },
  tail: { kind: "read", callClass: "request" },
  cut: { kind: "write", callClass: "request" },
  // The index flusher waits for these two deletions, so they must not queue behind a purge.
  trim: { kind: "write", callClass: "bulk-write" },
  deleteCheckpoints: { kind: "write", callClass: "bulk-write" },
  writeCheckpointChunk: { kind: "write", callClass: "bulk-write" },
  checkpoints: { kind: "read", callClass: "request" },
  readCheckpointChunk: { kind: "read", callClass: "request" },
  writeIndexPages: { kind: "write", callClass: "bulk-write" },
  findIndexPage: { kind: "read", callClass: "request" },
  readIndexPages: { kind: "read", callClass: "bulk-read" },
  deleteIndexPages: { kind: "write", callClass: "bulk-delete" },
  cutIndexPages: { kind: "write", callClass: "request" },
  deleteIndexPagesBefore: { kind: "write", callClass: "bulk-delete" },
  shrinkSegmentLists: { kind: "write", callClass: "bulk-delete" },
  writeSegmentLists: { kind: "write", callClass: "bulk-write" },
  segmentLists: { kind: "read", callClass: "bulk-read" },
  noteProgress: { kind: "write", callClass: "request" },
  progress: { kind: "read", callClass: "request" },
  progressNotes: { kind: "read", callClass: "bulk-read" },
  knownAgents: { kind: "read", callClass: "bulk-read" },
  load: { kind: "write", callClass: "bulk-write" },
  clear: { kind: "write", callClass: "bulk-write", isEffect: true },
  noteShard: { kind: "write", callClass: "request" },
  shardNotes: { kind: "read", callClass: "request", isEffect: true },
  register: { kind: "write", callClass: "member" },
  renew: { kind: "write", callClass: "member" },
  deregister: { kind: "write", callClass: "member" },
  agentNamed: { kind: "read", callClass: "request" },
  agents: { kind: "read", callClass: "member", isEffect: true },
  recordMissingCopies: { kind: "write", callClass: "request" },
  missingCopies: { kind: "read", callClass: "request" },
  damagedCopies: { kind: "read", callClass: "request" },
  forgetMissingCopies: { kind: "write", callClass: "request" }
}

const NAMES = Object.keys(OPERATIONS) as ReadonlyArray<Operation>

/** If one of these operations fails or times out, it has certainly had no effect. */
export const READ_OPERATIONS: ReadonlySet<string> = new Set(NAMES.filter((name) => OPERATIONS[name].kind === "read"))

/** Returns the outcome of a call that got no response. Opening a store counts as a read. */
export const outcomeOf = (operation: string): MetadataError["outcome"] =>
  operation === "open" || READ_OPERATIONS.has(operation) ? "definite" : "indefinite"

export const makeStoreFromCalls = (
  call: <O extends Operation>(operation: O, args: Arguments<O>) => Effect<Result<O>, MetadataError>
): Store => {
  const memberOf = (name: Operation): unknown =>
    OPERATIONS[name].isEffect ? call(name, []) : (...args: Arguments<Operation>) => call(name, args)
  return Object.fromEntries(NAMES.map((name) => [name, memberOf(name)])) as unknown as Store
}

/** Returns a store that passes each call through `around`. */
export const decorated = <S extends Store>(
  store: S,
  around: <A>(
    operation: Operation,
    call: Effect<A, MetadataError>,
    args: ReadonlyArray<unknown>
  ) => Effect<A, MetadataError>
): S =>
  makeStoreFromCalls(<O extends Operation>(operation: O, args: Arguments<O>) => {
    const member = store[operation] as unknown
    const call = typeof member === "function" ? member(...args) : member
    return around(operation, call as Effect<Result<O>, MetadataError>, args)
  }) as S
