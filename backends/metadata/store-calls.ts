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

/** The read-only operations of `MetadataStore`. If one of them fails or times out, it has certainly had no effect. */
export const READ_OPERATIONS: ReadonlySet<string> = new Set<Operation>([
  "read",
  "confirm",
  "verifyPrimary",
  "serverId",
  "tail",
  "now",
  "checkpoints",
  "readCheckpointChunk",
  "findIndexPage",
  "readIndexPages",
  "segmentLists",
  "progress",
  "progressNotes",
  "knownAgents",
  "shardNotes",
  "agentNamed",
  "agents",
  "missingCopies",
  "damagedCopies"
])

export const makeStoreFromCalls = (
  call: <O extends Operation>(operation: O, args: Arguments<O>) => Effect<Result<O>, MetadataError>
): Store => {
  const through =
    <O extends Operation>(operation: O) =>
    (...args: Arguments<O>) =>
      call(operation, args)
  return {
    append: through("append"),
    read: through("read"),
    confirm: through("confirm"),
    discard: through("discard"),
    verifyPrimary: call("verifyPrimary", []),
    serverId: call("serverId", []),
    now: call("now", []),
    tail: through("tail"),
    cut: through("cut"),
    trim: through("trim"),
    writeCheckpointChunk: through("writeCheckpointChunk"),
    checkpoints: through("checkpoints"),
    readCheckpointChunk: through("readCheckpointChunk"),
    deleteCheckpoints: through("deleteCheckpoints"),
    writeIndexPages: through("writeIndexPages"),
    findIndexPage: through("findIndexPage"),
    readIndexPages: through("readIndexPages"),
    deleteIndexPages: through("deleteIndexPages"),
    cutIndexPages: through("cutIndexPages"),
    deleteIndexPagesBefore: through("deleteIndexPagesBefore"),
    shrinkSegmentLists: through("shrinkSegmentLists"),
    writeSegmentLists: through("writeSegmentLists"),
    segmentLists: through("segmentLists"),
    noteProgress: through("noteProgress"),
    progress: through("progress"),
    progressNotes: through("progressNotes"),
    knownAgents: through("knownAgents"),
    load: through("load"),
    clear: call("clear", []),
    noteShard: through("noteShard"),
    shardNotes: call("shardNotes", []),
    register: through("register"),
    renew: through("renew"),
    deregister: through("deregister"),
    agentNamed: through("agentNamed"),
    agents: call("agents", []),
    recordMissingCopies: through("recordMissingCopies"),
    missingCopies: through("missingCopies"),
    damagedCopies: through("damagedCopies"),
    forgetMissingCopies: through("forgetMissingCopies")
  }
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
