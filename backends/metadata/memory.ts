/**
 * The in-memory metadata store, for tests, the simulation, and a playground that uses no files.
 *
 * Each `make` creates one database, and agents in the same process share it by sharing the returned value. The store
 * meets the whole contract of the `MetadataStore` interface (order, uniqueness, visibility and limits). It responds
 * synchronously and uses no Promise, so that a simulation stays deterministic. It reads the time from the fiber's
 * Clock, which tests can advance. All data is lost when the process exits.
 */
import { Clock, Effect } from "effect"
import { portLimits } from "#core/ports/limits.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import {
  type AgentRecord,
  type AgentRegistration,
  type KnownAgent,
  type LoadedRows,
  type LogRow,
  type LogTail,
  type MetadataCalls,
  type MetadataStore,
  type MissingCopy,
  type NewRow,
  type RowSpan,
  type StrayRows
} from "#core/ports/metadata-store.ts"
import { firstWithin } from "./first-within.ts"
import { metadataStoreLimits } from "./limits.ts"
import { MemoryHistory } from "./memory-history.ts"
import { MemoryPages } from "./memory-pages.ts"
import { checkingArguments } from "./argument-check.ts"
import { anchorOf, firstSeqOf } from "./row-anchor.ts"
import { withTimeouts } from "./timeouts.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"

interface Membership {
  readonly agent: AgentRecord
  /** UUID_ZERO if the agent has shut down cleanly. */
  readonly session: Uuid
  readonly expiresAtMs: number
}

/** The log rows of one shard, sorted by seq. */
type Rows = Array<LogRow>

interface Tables {
  readonly commitLog: Map<number, Rows>
  /** Keyed by agent name. */
  readonly agents: Map<string, Membership>
  /** Keyed by segment id and bucket. */
  readonly missingCopies: Map<string, MissingCopy>
}

/**
 * A database whose contents tests can roll back, to simulate the promotion of a standby that lacked the latest writes.
 */
interface MemoryDatabase {
  readonly store: MetadataCalls
  /** The objects that hold all of the data. Each of their fields is a `Map`, which a test may save and restore. */
  readonly contents: ReadonlyArray<object>
}

export const make: Effect.Effect<MetadataStore["Service"]> = Effect.suspend(() =>
  Effect.map(makeDatabase, ({ store }) => withTimeouts(store))
)

export const makeDatabase: Effect.Effect<MemoryDatabase> = Effect.sync(() => {
  const tables: Tables = { commitLog: new Map(), agents: new Map(), missingCopies: new Map() }
  const history = new MemoryHistory()
  const pages = new MemoryPages()

  const store = checkingArguments({
    append: (row) => Effect.sync(() => append(tables, row)),
    read: (options) => Effect.sync(() => read(tables, options)),
    confirm: () => Effect.void,
    discard: (strays) => Effect.sync(() => discard(tables, strays)),
    verifyPrimary: Effect.undefined,
    serverId: Effect.succeed(""),
    now: Clock.currentTimeMillis,
    tail: (shard) => Effect.sync(() => tailOf(tables, shard)),
    trim: (options) => Effect.sync(() => trim(tables, options)),
    cut: (options) => Effect.sync(() => cut(tables, options)),
    writeCheckpointChunk: (chunk) => Effect.sync(() => history.writeCheckpointChunk(chunk)),
    checkpoints: (shard) => Effect.sync(() => history.checkpoints(shard)),
    readCheckpointChunk: (options) => Effect.sync(() => history.readCheckpointChunk(options)),
    deleteCheckpoints: (options) => Effect.sync(() => history.deleteCheckpoints(options)),
    writeIndexPages: (written) => Effect.sync(() => pages.write(written)),
    findIndexPage: (options) => Effect.sync(() => pages.find(options)),
    readIndexPages: (ranges) => Effect.sync(() => pages.read(ranges)),
    deleteIndexPages: (topicId, after) => Effect.sync(() => pages.deleteOfTopic(topicId, after)),
    cutIndexPages: (at) => Effect.sync(() => pages.cut(at)),
    deleteIndexPagesBefore: (below) => Effect.sync(() => pages.deleteBefore(below)),
    shrinkSegmentLists: (changes) => Effect.sync(() => history.shrinkSegmentLists(changes)),
    writeSegmentLists: (lists) => Effect.sync(() => history.writeSegmentLists(lists)),
    segmentLists: (options) => Effect.sync(() => history.segmentLists(options)),
    noteProgress: (note) => Effect.sync(() => history.noteProgress(note)),
    progress: (name) => Effect.sync(() => history.progress(name)),
    progressNotes: (after = "") => Effect.sync(() => history.notesAfter(after)),
    knownAgents: (after = 0) => Effect.sync(() => knownAgents(tables, after)),
    load: (loaded) => Effect.sync(() => load(tables, history, loaded)),
    clear: Effect.sync(() => clear([...Object.values(tables), ...history.clearable, ...Object.values(pages)])),
    noteShard: (note) => Effect.sync(() => history.noteShard(note)),
    shardNotes: Effect.sync(() => history.shardNotes()),
    register: (agent, ttlMs) => withNow((nowMs) => register(tables, agent, { nowMs, ttlMs })),
    renew: (agent, ttlMs) => withNow((nowMs) => renew(tables, agent, expiryOf(nowMs, ttlMs))),
    deregister: (agent) => Effect.sync(() => deregister(tables, agent)),
    agentNamed: (name) => Effect.sync(() => recordNamed(tables, name)),
    agents: withNow((nowMs) => liveAgents(tables, nowMs)),
    recordMissingCopies: (copies) =>
      Effect.sync(() => {
        for (const copy of copies) {
          const key = keyOfCopy(copy)
          const known = tables.missingCopies.get(key)
          if (known === undefined) tables.missingCopies.set(key, { ...copy })
          else if (copy.isDamaged) tables.missingCopies.set(key, { ...known, isDamaged: true })
        }
      }),
    missingCopies: (options) => Effect.sync(() => missingCopies(tables, options)),
    damagedCopies: (segmentIds) =>
      Effect.sync(() => {
        const wanted = new Set(segmentIds)
        return [...tables.missingCopies.values()].filter((copy) => copy.isDamaged && wanted.has(copy.segmentId))
      }),
    forgetMissingCopies: (copies) =>
      Effect.sync(() => {
        for (const copy of copies) {
          const key = keyOfCopy(copy)
          if (copy.isDamaged || !tables.missingCopies.get(key)?.isDamaged) tables.missingCopies.delete(key)
        }
      })
  })
  return { store, contents: [tables, history, pages] }
})

const withNow = <A>(f: (nowMs: number) => A): Effect.Effect<A> => Effect.map(Clock.currentTimeMillis, f)

const rowsOf = (tables: Tables, shard: number): Rows => tables.commitLog.getOrInsert(shard, [])

/** Returns the index at which the row with this seq is, or would be inserted. */
const indexOf = (rows: Rows, seq: number): number => countWhile(rows, (row) => row.seq < seq)

const hasRow = (rows: Rows, { seq, nonce }: LogTail): boolean => {
  const found = rows[indexOf(rows, seq)]
  return found?.seq === seq && found.nonce === nonce
}

const hasRows = (rows: Rows, span: RowSpan): boolean =>
  span.nonces.every((nonce, index) => hasRow(rows, { seq: firstSeqOf(span) + index, nonce }))

const append = (tables: Tables, row: NewRow): "appended" | "taken" =>
  hasRows(rowsOf(tables, row.shard), anchorOf(row)) ? insert(tables, row) : "taken"

const insert = (tables: Tables, row: LogRow): "appended" | "taken" => {
  const { shard, seq, epoch, nonce, prevNonce, isKept } = row
  const rows = rowsOf(tables, shard)
  const index = indexOf(rows, seq)
  if (rows[index]?.seq === seq) return "taken"
  const entry = Uint8Array.prototype.slice.call(row.entry)
  rows.splice(index, 0, { shard, seq, epoch, nonce, prevNonce, isKept, entry })
  return "appended"
}

const read = (tables: Tables, { shard, after, limit }: Parameters<MetadataCalls["read"]>[0]): ReadonlyArray<LogRow> => {
  const rows = rowsOf(tables, shard)
  const first = indexOf(rows, after + 1)
  const found = firstWithin(
    rows.slice(first, first + limit),
    metadataStoreLimits.logBytesPerRead,
    (row) => row.entry.length
  )
  return found.map((row) => ({ ...row }))
}

const tailOf = (tables: Tables, shard: number): LogTail => {
  const last = rowsOf(tables, shard).at(-1)
  return last === undefined ? { seq: 0, nonce: UUID_ZERO } : { seq: last.seq, nonce: last.nonce }
}

const discard = (tables: Tables, strays: StrayRows): void => {
  const rows = rowsOf(tables, strays.shard)
  if (!hasRows(rows, strays.anchor)) return
  for (const stray of strays.rows) if (hasRow(rows, stray)) rows.splice(indexOf(rows, stray.seq), 1)
}

const cut = (tables: Tables, { shard, after }: { readonly shard: number; readonly after: number }): number => {
  const rows = rowsOf(tables, shard)
  return rows.splice(Math.max(indexOf(rows, after + 1), rows.length - portLimits.logRowsPerTrim)).length
}

const trim = (tables: Tables, { shard, through }: { readonly shard: number; readonly through: number }): number => {
  const rows = rowsOf(tables, shard)
  const due = rows.slice(0, Math.min(indexOf(rows, through + 1), rows.length - 1)).filter(({ isKept }) => !isKept)
  const deleted = new Set<LogRow>()
  let bytes = 0
  for (const row of due.slice(0, portLimits.logRowsPerTrim)) {
    if (bytes < portLimits.logBytesPerTrim) deleted.add(row)
    bytes += row.entry.length
  }
  tables.commitLog.set(
    shard,
    rows.filter((row) => !deleted.has(row))
  )
  return deleted.size
}

const isMember = (
  { expiresAtMs }: { readonly expiresAtMs: number },
  nowMs: number,
  endMaxMs: number = portLimits.membershipEndMaxMs
): boolean => expiresAtMs > nowMs && expiresAtMs <= nowMs + endMaxMs

const expiryOf = (nowMs: number, ttlMs: number): number => (ttlMs === 0 ? 0 : nowMs + ttlMs)

const register = (
  tables: Tables,
  agent: AgentRegistration,
  { nowMs, ttlMs }: { readonly nowMs: number; readonly ttlMs: number }
): number | "taken" => {
  const known = tables.agents.get(agent.name)
  const endMaxMs = Math.max(portLimits.membershipOfNameEndMs, 2 * ttlMs)
  if (known !== undefined && known.session !== agent.session && isMember(known, nowMs, endMaxMs)) return "taken"
  const nodeId = known?.agent.nodeId ?? (knownAgents(tables, 0, Infinity).at(-1)?.nodeId ?? 0) + 1
  const expiresAtMs = expiryOf(nowMs, ttlMs)
  tables.agents.set(agent.name, { agent: { ...agent, nodeId }, session: agent.session, expiresAtMs })
  return nodeId
}

const renew = (
  tables: Tables,
  agent: Pick<AgentRegistration, "name" | "session">,
  expiresAtMs: number
): "renewed" | "superseded" => {
  const known = tables.agents.get(agent.name)
  if (known?.session !== agent.session) return "superseded"
  tables.agents.set(agent.name, { ...known, expiresAtMs })
  return "renewed"
}

const deregister = (tables: Tables, agent: Pick<AgentRegistration, "name" | "session">): void => {
  const known = tables.agents.get(agent.name)
  if (known?.session !== agent.session) return
  tables.agents.set(agent.name, { ...known, session: UUID_ZERO, expiresAtMs: 0 })
}

const recordNamed = (tables: Tables, name: string): AgentRecord | undefined => {
  const known = tables.agents.get(name)
  return known === undefined ? undefined : { ...known.agent, session: known.session }
}

const liveAgents = (tables: Tables, nowMs: number): ReadonlyArray<AgentRecord> =>
  [...tables.agents.values()]
    .filter((membership) => isMember(membership, nowMs))
    .map((membership) => membership.agent)
    .sort((a, b) => a.nodeId - b.nodeId)

const knownAgents = (
  tables: Tables,
  after: number,
  limit: number = portLimits.rowsPerLoad
): ReadonlyArray<KnownAgent> =>
  Array.from(tables.agents.values(), ({ agent: { nodeId, name, host, port } }) => ({ nodeId, name, host, port }))
    .filter(({ nodeId }) => nodeId > after)
    .sort((a, b) => a.nodeId - b.nodeId)
    .slice(0, limit)

const NO_SESSION = { session: UUID_ZERO, region: "", zone: "", peerHost: "", peerPort: 0 }

const load = (tables: Tables, history: MemoryHistory, { rows = [], notes = [], agents = [] }: LoadedRows): void => {
  for (const row of rows) insert(tables, row)
  for (const note of notes) history.noteProgress(note)
  const nodeIds = new Set(knownAgents(tables, 0, Infinity).map(({ nodeId }) => nodeId))
  for (const { nodeId, name, host, port } of agents) {
    if (nodeIds.has(nodeId) || tables.agents.has(name)) continue
    tables.agents.set(name, { agent: { ...NO_SESSION, nodeId, name, host, port }, session: UUID_ZERO, expiresAtMs: 0 })
  }
}

/** Empties the first table that has anything. */
const clear = (tables: ReadonlyArray<Map<unknown, unknown>>): number => {
  const table = tables.find(({ size }) => size > 0)
  table?.clear()
  return table === undefined ? 0 : 1
}

const keyOfCopy = (copy: Pick<MissingCopy, "segmentId" | "bucket">): string => `${copy.segmentId} ${copy.bucket}`

const missingCopies = (
  tables: Tables,
  options: { readonly after?: Pick<MissingCopy, "segmentId" | "bucket">; readonly limit: number }
): ReadonlyArray<MissingCopy> => {
  const after = options.after === undefined ? "" : keyOfCopy(options.after)
  return [...tables.missingCopies]
    .filter(([key]) => key > after)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, options.limit)
    .map(([, copy]) => copy)
}
