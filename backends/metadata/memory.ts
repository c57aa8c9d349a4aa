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
  type LogRow,
  type LogTail,
  type MetadataCalls,
  type MetadataStore,
  type MissingCopy,
  type RowSpan
} from "#core/ports/metadata-store.ts"
import { firstWithin } from "./first-within.ts"
import { metadataStoreLimits } from "./limits.ts"
import { checkpointOperations, type HistoryTables, listAndNoteOperations } from "./memory-history.ts"
import { MemoryPages } from "./memory-pages.ts"
import { checkingArguments } from "./argument-check.ts"
import { anchorOf, firstSeqOf } from "./row-anchor.ts"
import { withTimeouts } from "./timeouts.ts"
import { countWhile } from "#core/model/collections/sorted-values.ts"
import { makeStoreFromCalls, type SyncOperations } from "./store-calls.ts"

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
  const history: HistoryTables = { chunks: new Map(), lists: new Map(), progressNotes: new Map(), notes: new Map() }
  const pages = new MemoryPages()
  const operations: Omit<SyncOperations, keyof typeof effects> = {
    ...logOperations(tables),
    ...checkpointOperations(history),
    ...listAndNoteOperations(history),
    ...copyOperations(tables),
    writeIndexPages: (written) => pages.write(written),
    findIndexPage: (options) => pages.find(options),
    readIndexPages: (ranges) => pages.read(ranges),
    deleteIndexPages: (topicId, after) => pages.deleteOfTopic(topicId, after),
    cutIndexPages: (at) => pages.cut(at),
    deleteIndexPagesBefore: (below) => pages.deleteBefore(below),
    knownAgents: (after = 0) => knownAgents(tables, after).slice(0, portLimits.rowsPerLoad),
    load: ({ rows = [], notes = [], agents = [] }) => {
      for (const row of rows) insert(tables, row)
      for (const note of notes) operations.noteProgress(note)
      loadAgents(tables, agents)
    },
    clear: () =>
      clear([...Object.values(tables), history.chunks, history.lists, history.notes, ...Object.values(pages)]),
    deregister: (agent) => void updateMembership(tables, agent, { session: UUID_ZERO, expiresAtMs: 0 }),
    agentNamed: (name) => {
      const known = tables.agents.get(name)
      return known && { ...known.agent, session: known.session }
    }
  }
  /** These calls read the clock, or have nothing to do. */
  const effects = {
    confirm: () => Effect.void,
    verifyPrimary: Effect.undefined,
    serverId: Effect.succeed(""),
    now: Clock.currentTimeMillis,
    register: (agent, ttlMs) => withNow((nowMs) => register(tables, agent, nowMs, ttlMs)),
    renew: (agent, ttlMs) =>
      withNow((nowMs) =>
        updateMembership(tables, agent, { expiresAtMs: expiryOf(nowMs, ttlMs) }) ? "renewed" : "superseded"
      ),
    agents: withNow((nowMs) => liveAgents(tables, nowMs))
  } satisfies Partial<MetadataCalls>
  const calls = makeStoreFromCalls((name, args) => Effect.sync(() => (operations as SyncOperations)[name](...args)))
  return { store: checkingArguments({ ...calls, ...effects }), contents: [tables, history, pages] }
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

const insert = (tables: Tables, row: LogRow): "appended" | "taken" => {
  const { shard, seq, epoch, nonce, prevNonce, isKept } = row
  const rows = rowsOf(tables, shard)
  const index = indexOf(rows, seq)
  if (rows[index]?.seq === seq) return "taken"
  const entry = Uint8Array.prototype.slice.call(row.entry)
  rows.splice(index, 0, { shard, seq, epoch, nonce, prevNonce, isKept, entry })
  return "appended"
}

const logOperations = (tables: Tables) =>
  ({
    append: (row) => (hasRows(rowsOf(tables, row.shard), anchorOf(row)) ? insert(tables, row) : "taken"),
    read: ({ shard, after, limit }) => {
      const rows = rowsOf(tables, shard)
      const first = indexOf(rows, after + 1)
      const next = rows.slice(first, first + limit)
      return firstWithin(next, metadataStoreLimits.logBytesPerRead, (row) => row.entry.length).map((row) => ({
        ...row
      }))
    },
    tail: (shard) => {
      const last = rowsOf(tables, shard).at(-1)
      return last === undefined ? { seq: 0, nonce: UUID_ZERO } : { seq: last.seq, nonce: last.nonce }
    },
    discard: (strays) => {
      const rows = rowsOf(tables, strays.shard)
      if (!hasRows(rows, strays.anchor)) return
      for (const stray of strays.rows) if (hasRow(rows, stray)) rows.splice(indexOf(rows, stray.seq), 1)
    },
    cut: ({ shard, after }) => {
      const rows = rowsOf(tables, shard)
      return rows.splice(Math.max(indexOf(rows, after + 1), rows.length - portLimits.logRowsPerTrim)).length
    },
    trim: ({ shard, through }) => {
      const rows = rowsOf(tables, shard)
      const due = rows.slice(0, Math.min(indexOf(rows, through + 1), rows.length - 1)).filter(({ isKept }) => !isKept)
      const deleted = new Set<LogRow>()
      let bytes = 0
      for (const row of due.slice(0, portLimits.logRowsPerTrim)) {
        if (bytes < portLimits.logBytesPerTrim) deleted.add(row)
        bytes += row.entry.length
      }
      const remaining = rows.filter((row) => !deleted.has(row))
      tables.commitLog.set(shard, remaining)
      return deleted.size
    }
  }) satisfies Partial<SyncOperations>

const isMember = ({ expiresAtMs }: Membership, nowMs: number, endMaxMs: number): boolean =>
  expiresAtMs > nowMs && expiresAtMs <= nowMs + endMaxMs

const expiryOf = (nowMs: number, ttlMs: number): number => (ttlMs === 0 ? 0 : nowMs + ttlMs)

const register = (tables: Tables, agent: AgentRegistration, nowMs: number, ttlMs: number): number | "taken" => {
  const known = tables.agents.get(agent.name)
  const endMaxMs = Math.max(portLimits.membershipOfNameEndMs, 2 * ttlMs)
  if (known !== undefined && known.session !== agent.session && isMember(known, nowMs, endMaxMs)) return "taken"
  const nodeId = known?.agent.nodeId ?? (knownAgents(tables, 0).at(-1)?.nodeId ?? 0) + 1
  const expiresAtMs = expiryOf(nowMs, ttlMs)
  tables.agents.set(agent.name, { agent: { ...agent, nodeId }, session: agent.session, expiresAtMs })
  return nodeId
}

/** Returns false, and changes nothing, unless the name belongs to this session. */
const updateMembership = (
  tables: Tables,
  agent: Pick<AgentRecord, "name" | "session">,
  change: Partial<Membership>
) => {
  const known = tables.agents.get(agent.name)
  if (known?.session !== agent.session) return false
  tables.agents.set(agent.name, { ...known, ...change })
  return true
}

const liveAgents = (tables: Tables, nowMs: number): ReadonlyArray<AgentRecord> =>
  [...tables.agents.values()]
    .filter((membership) => isMember(membership, nowMs, portLimits.membershipEndMaxMs))
    .map((membership) => membership.agent)
    .sort((a, b) => a.nodeId - b.nodeId)

const knownAgents = (tables: Tables, after: number): ReadonlyArray<KnownAgent> =>
  Array.from(tables.agents.values(), ({ agent: { nodeId, name, host, port } }) => ({ nodeId, name, host, port }))
    .filter(({ nodeId }) => nodeId > after)
    .sort((a, b) => a.nodeId - b.nodeId)

const NO_SESSION = { session: UUID_ZERO, region: "", zone: "", peerHost: "", peerPort: 0 }

const loadAgents = (tables: Tables, agents: ReadonlyArray<KnownAgent>): void => {
  const nodeIds = new Set(knownAgents(tables, 0).map(({ nodeId }) => nodeId))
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

const copyOperations = (tables: Tables) =>
  ({
    recordMissingCopies: (copies) => {
      for (const copy of copies) {
        const known = tables.missingCopies.getOrInsert(keyOfCopy(copy), { ...copy })
        if (copy.isDamaged) tables.missingCopies.set(keyOfCopy(copy), { ...known, isDamaged: true })
      }
    },
    missingCopies: ({ after, limit }) => {
      const afterKey = after === undefined ? "" : keyOfCopy(after)
      const keys = [...tables.missingCopies.keys()].filter((key) => key > afterKey).sort()
      return keys.slice(0, limit).map((key) => tables.missingCopies.get(key)!)
    },
    damagedCopies: (segmentIds) => {
      const wanted = new Set(segmentIds)
      return [...tables.missingCopies.values()].filter((copy) => copy.isDamaged && wanted.has(copy.segmentId))
    },
    forgetMissingCopies: (copies) => {
      for (const copy of copies) {
        const key = keyOfCopy(copy)
        if (copy.isDamaged || !tables.missingCopies.get(key)?.isDamaged) tables.missingCopies.delete(key)
      }
    }
  }) satisfies Partial<SyncOperations>
