/**
 * Implements the operations of `MetadataStore`: which statements each one sends, in which order, and what their results
 * mean.
 *
 * An operation with one statement is atomic. In an operation with several statements, each statement is harmless on its
 * own and safe to repeat: an insert skips existing rows, and a delete removes only rows that are no longer needed.
 */
import { chunksOf } from "effect/Array"
import { assert } from "#core/model/assert.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import {
  type AgentRecord,
  type AgentRegistration,
  type KnownAgent,
  type LogRow,
  type LogTail,
  type MetadataStore,
  type MissingCopy,
  type NewRow,
  type ProgressNote
} from "#core/ports/metadata-store.ts"
import { type AppendGuard } from "./append-guard.ts"
import { makePartChoice, readBodies, ringStatements, stubOf, truncatingAtEnd } from "./body-ring.ts"
import { confirmCommits, confirmRows, makeResultConfirmer } from "./confirmation.ts"
import { columnsOf, type Operations, type PostgresDatabase, rowsOf, type Run } from "./database.ts"
import { PostgresFailure, refusal, UNIQUE_VIOLATION } from "./failure.ts"
import { asBuffer, historyOperations, splitBySize } from "./history.ts"
import { makeBulkPageOperations } from "./bulk-pages.ts"
import { mayBeOutdated, type PrimaryLease } from "./primary-lease.ts"
import {
  clearings,
  copyStatements,
  guardedAppend,
  logStatements,
  memberStatements,
  transferStatements
} from "./statements.ts"
import { callClassOf } from "#backends/metadata/call-classes.ts"
import { anchorOf, firstSeqOf } from "#backends/metadata/row-anchor.ts"
import { READ_OPERATIONS, makeStoreFromCalls } from "#backends/metadata/store-calls.ts"
import { checkingArguments } from "#backends/metadata/argument-check.ts"
import { withTimeouts } from "#backends/metadata/timeouts.ts"

/** A store without a lease is for reports. It confirms nothing, so it needs neither a standby nor the permission to write. */
export const makeStore = (
  database: PostgresDatabase,
  guard: AppendGuard,
  lease: PrimaryLease | undefined
): MetadataStore["Service"] => {
  const confirming = lease === undefined ? {} : { afterStatement: makeResultConfirmer() }
  const operations: Operations = {
    ...logOperations(database, guard),
    ...(lease === undefined ? { confirm: () => Promise.resolve() } : {}),
    ...historyOperations,
    ...makeBulkPageOperations(),
    ...transferOperations,
    clear: truncatingAtEnd(database, makeClear()),
    ...memberOperations,
    ...copyOperations
  }
  return withTimeouts(
    checkingArguments(
      makeStoreFromCalls((operation, args) => {
        const kind = READ_OPERATIONS.has(operation) ? "read" : "write"
        return database.call({ operation, kind, callClass: callClassOf(operation, args), ...confirming }, (run) =>
          operations[operation](lease === undefined || mayBeOutdated(operation, args) ? run : lease.guard(run), ...args)
        )
      })
    )
  )
}

/** Only PostgreSQL reports `hasStandby`. */
type ReadRow = LogRow & { readonly hasStandby?: boolean }

const logOperations = (database: PostgresDatabase, guard: AppendGuard, choosePart = makePartChoice()) =>
  ({
    append: async (run, row) => append(run, row, guard, database.is("postgres") ? await choosePart(run, row) : null),
    read: async (run, { shard, after, limit }) => {
      const found = await run(logStatements.read, shard, after, limit, metadataStoreLimits.logBytesPerRead)
      const rows = await readBodies(run, rowsOf<ReadRow>(found))
      return rows.map(({ hasStandby, ...row }, index) =>
        hasStandby === true && index === rows.length - 1 ? { ...row, isUnconfirmed: true } : row
      )
    },
    confirm: confirmRows,
    discard: async (run, { shard, anchor, rows }) => {
      const columns = columnsOf(rows, "seq", "nonce")
      await run(logStatements.discard, shard, ...columns, firstSeqOf(anchor), anchor.lastSeq, anchor.nonces)
    },
    // The new primary may be unreachable. But it has taken the standbys with it, so the old one cannot commit.
    verifyPrimary: async (run) => {
      if (database.is("cockroachdb")) return undefined
      await database.servers.survey()
      await confirmCommits(run)
      return database.servers.describeSecondPrimary()
    },
    serverId: async (run) => String((await run(logStatements.serverId)).rows[0]!["id"]),
    tail,
    now: async (run) => Number((await run(logStatements.now)).rows[0]?.["nowMs"]),
    cut: async (run, { shard, after }) => (await run(logStatements.cut, shard, after, portLimits.logRowsPerTrim)).count,
    trim: truncatingAtEnd(database, makeTrim())
  }) satisfies Partial<Operations>

/** CockroachDB reads a row to get its size, so each call examines only twice as many rows as the last one deleted. */
const makeTrim = (): Operations["trim"] => {
  let deleted = 0
  return async (run, { shard, through }) => {
    const { logRowsPerTrim, logBytesPerTrim } = portLimits
    const trimThrough = Math.min(through, (await tail(run, shard)).seq - 1)
    if (trimThrough < 1) return 0
    const rowsMax = Math.min(logRowsPerTrim, deleted === 0 ? Infinity : 2 * deleted + TRIM_ROWS_MARGIN)
    const last = (await run(logStatements.trimmable, shard, trimThrough, rowsMax, logBytesPerTrim)).rows[0]?.["last"]
    deleted = typeof last === "number" ? (await run(logStatements.trim, shard, last)).count : 0
    return deleted
  }
}

const TRIM_ROWS_MARGIN = 16

const IN_ROW = { append: logStatements.append, guardedAppend }

const append = async (run: Run, row: NewRow, guard: AppendGuard, part: number | null) => {
  const { shard, seq, epoch, nonce, prevNonce, isKept } = row
  const [statements, entry, body] =
    part === null ? [IN_ROW, row.entry, []] : [ringStatements, stubOf(row), [part, row.entry]]
  const anchor = anchorOf(row)
  const values = [shard, seq, epoch, nonce, prevNonce, isKept, entry, firstSeqOf(anchor), anchor.lastSeq, anchor.nonces]
  try {
    // The call's deadline ends the loop if the setup keeps changing.
    for (;;) {
      const setup = guard.admit()
      const sent =
        setup === undefined
          ? run(statements.append, ...values, ...body)
          : run(statements.guardedAppend, ...values, setup, ...body)
      if ((await sent).count > 0) return "appended"
      if (setup !== undefined) await guard.judgeStandbys(run)
      if (guard.admit() === setup) return "taken"
    }
  } catch (error) {
    // The table's only unique constraint is its primary key, so this error means that another row has this seq.
    if (error instanceof PostgresFailure && error.code === UNIQUE_VIOLATION) return "taken"
    throw error
  }
}

const tail = async (run: Run, shard: number): Promise<LogTail> =>
  rowsOf<LogTail>(await run(logStatements.tail, shard))[0] ?? { seq: 0, nonce: UUID_ZERO }

const memberOperations = {
  register: (run, agent, ttlMs) => register(run, agent, ttlMs),
  renew: async (run, { nodeId, session }, ttlMs) =>
    (await run(memberStatements.renew, nodeId, session, ttlMs)).count === 1 ? "renewed" : "superseded",
  deregister: async (run, { name, session }) => void (await run(memberStatements.leave, name, session)),
  agentNamed: async (run, name) => rowsOf<AgentRecord>(await run(memberStatements.agentNamed, name))[0],
  agents: async (run) => rowsOf<AgentRecord>(await run(memberStatements.agents))
} satisfies Partial<Operations>

/**
 * Registers an agent and returns its node id. A new agent name gets the highest node id plus one. If several agents
 * compete for that id, one insert succeeds. The other inserts do nothing and are retried with the next id. The result
 * is `taken` if the name exists and another session is still using it.
 */
const register = async (run: Run, agent: AgentRegistration, ttlMs: number): Promise<number | "taken"> => {
  const { name, session, region, zone, host, port, peerHost, peerPort } = agent
  const values = [name, session, region, zone, host, port, peerHost, peerPort, ttlMs]
  for (let attempt = 1; attempt <= metadataStoreLimits.nodeIdAttemptsMax; attempt += 1) {
    for (const statement of [memberStatements.reenter, memberStatements.enter]) {
      const nodeId = (await run(statement, ...values)).rows[0]?.["nodeId"]
      if (nodeId === undefined) continue
      assert(typeof nodeId === "number" && nodeId >= 1, `the database returned an invalid node id`)
      return nodeId
    }
    if ((await run(memberStatements.agentNamed, name)).rows.length > 0) return "taken"
  }
  const message = `could not assign a node id to ${name} in ${metadataStoreLimits.nodeIdAttemptsMax} attempts`
  throw refusal("Unavailable", message, "statement")
}

type MissingRow = Omit<MissingCopy, "isDamaged"> & { readonly isDamaged: boolean }

const copyOf = ({ isDamaged, ...row }: MissingRow): MissingCopy => (isDamaged ? { ...row, isDamaged } : row)

const isDamagedCopy = ({ isDamaged }: Pick<MissingCopy, "isDamaged">): boolean => isDamaged === true

const copyOperations = {
  recordMissingCopies: async (run, copies) => {
    for (const some of chunksOf(copies, metadataStoreLimits.postgresCopiesPerStatement)) {
      const columns = columnsOf(some, "segmentId", "bucket", "objectKey")
      await run(copyStatements.recordMissingCopies, ...columns, some.map(isDamagedCopy))
    }
  },
  missingCopies: async (run, { after, limit }) => {
    const [segmentId, bucket] = [after?.segmentId ?? UUID_ZERO, after?.bucket ?? ""]
    return rowsOf<MissingRow>(await run(copyStatements.missingCopies, segmentId, bucket, limit)).map(copyOf)
  },
  damagedCopies: async (run, segmentIds) =>
    rowsOf<MissingRow>(await run(copyStatements.damagedCopies, segmentIds)).map(copyOf),
  forgetMissingCopies: async (run, copies) => {
    for (const some of chunksOf(copies, metadataStoreLimits.postgresCopiesPerStatement)) {
      await run(copyStatements.forgetMissingCopies, ...columnsOf(some, "segmentId", "bucket"), some.map(isDamagedCopy))
    }
  }
} satisfies Partial<Operations>

/** These operations copy a database to the archive, and from the archive into another database. */
const transferOperations = {
  progressNotes: async (run, after = "") =>
    rowsOf<ProgressNote>(await run(transferStatements.progressNotes, after, portLimits.rowsPerLoad)),
  knownAgents: async (run, after = 0) =>
    rowsOf<KnownAgent>(await run(transferStatements.knownAgents, after, portLimits.rowsPerLoad)),
  load: async (run, { rows = [], notes = [], agents = [] }) => {
    for (const some of splitBySize(rows, ({ entry }) => entry)) {
      const entries = some.map(({ entry }) => asBuffer(entry))
      const columns = columnsOf(some, "shard", "seq", "epoch", "nonce", "prevNonce", "isKept")
      await run(transferStatements.loadRows, ...columns, entries)
    }
    if (notes.length > 0) await run(transferStatements.loadNotes, ...columnsOf(notes, "name", "value"))
    if (agents.length > 0)
      await run(transferStatements.loadAgents, ...columnsOf(agents, "nodeId", "name", "host", "port"))
  }
} satisfies Partial<Operations>

interface ClearCursor {
  /** An index into `clearings`. */
  readonly table: number
  readonly key?: ReadonlyArray<unknown>
}

/**
 * Each call continues where the last one stopped. A scan from the start would pass over all rows that were deleted
 * before, because CockroachDB keeps their old versions. Only a scan from the start shows that all tables are empty.
 */
const makeClear = (): Operations["clear"] => {
  let cursor: ClearCursor = { table: 0 }
  const clearFrom = async (run: Run, { table, key }: ClearCursor): Promise<number> => {
    const clearing = clearings[table]
    if (clearing === undefined) return 0
    const first = key ?? clearing.lowestKey
    const { rows } = await run(clearing.find, ...first, portLimits.rowsPerClear)
    if (rows.length === 0) return await clearFrom(run, { table: table + 1 })
    const last = Object.values(rows.at(-1)!)
    await run(clearing.remove, ...first, ...last)
    cursor = { table, key: last }
    return rows.length
  }
  return async (run) => (await clearFrom(run, cursor)) || (await clearFrom(run, { table: 0 }))
}
