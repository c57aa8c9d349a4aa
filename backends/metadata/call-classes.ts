/**
 * Assigns each call to the metadata store to a lane, so that one kind of work cannot queue behind another [pure].
 *
 * With PostgreSQL, each lane is a separate pool of connections (postgres/connection-pool.ts). SQLite has only one connection, and
 * limits the calls of the bulk lanes instead (sqlite/bulk-turns.ts).
 */
import { type ReadPurpose } from "#core/ports/metadata-store.ts"
import { type Operation } from "./store-calls.ts"

export type LaneName = "append" | "member" | "request" | "bulk-write" | "bulk-read" | "bulk-delete"

/** The maximum number of connections of each lane to one server. */
export const LANE_CONNECTIONS: Readonly<Record<LaneName, number>> = {
  /** The sequencer sends one append at a time. The other connections serve retries while an append hangs. */
  append: 4,
  /** This is enough for two renewals and one listing of the agents. */
  member: 3,
  /** This lane serves small calls that clients may be waiting for, such as barriers and the page reads of fetches. */
  request: 4,
  "bulk-write": 4,
  "bulk-read": 3,
  "bulk-delete": 2
}

const LANES: Partial<Record<Operation, LaneName>> = {
  append: "append",
  register: "member",
  renew: "member",
  deregister: "member",
  agents: "member",
  writeIndexPages: "bulk-write",
  writeSegmentLists: "bulk-write",
  writeCheckpointChunk: "bulk-write",
  // The index flusher waits for these two deletions, so they must not queue behind a purge.
  trim: "bulk-write",
  deleteCheckpoints: "bulk-write",
  readIndexPages: "bulk-read",
  segmentLists: "bulk-read",
  deleteIndexPages: "bulk-delete",
  deleteIndexPagesBefore: "bulk-delete",
  shrinkSegmentLists: "bulk-delete"
}

export const laneOf = (operation: Operation, args: ReadonlyArray<unknown>): LaneName => {
  const hasPurpose = operation === "readIndexPages" || operation === "findIndexPage"
  const purpose = hasPurpose ? (args[1] as ReadPurpose | undefined) : undefined
  if (purpose === undefined) return LANES[operation] ?? "request"
  return purpose === "request" ? "request" : "bulk-read"
}

export const isBulkLane = (lane: LaneName): boolean => lane.startsWith("bulk-")
