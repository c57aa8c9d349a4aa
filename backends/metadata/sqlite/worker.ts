/**
 * The database thread. It runs statements one at a time, so that neither an fsync nor a wait for another process's lock
 * blocks the agent's event loop. store.ts starts it, either from the sources or from its own bundle.
 *
 * The thread has no state outside the database, so a new thread can take over whenever it crashes. Each statement
 * commits on its own. An operation with several statements uses a transaction that takes the write lock first, so that
 * it cannot fail on a lock halfway through.
 *
 * The thread must not load Effect, which would add a third of a second to each start. Types must therefore be imported
 * with `import type`, because `import { type X }` still loads the module.
 */
import { type DatabaseSync } from "node:sqlite"
import { parentPort, workerData } from "node:worker_threads"
import { assert } from "#core/model/assert.ts"
import { firstWithin } from "#backends/metadata/first-within.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import type { IndexPage, LogRow, MissingCopy, RowSpan, SegmentList } from "#core/ports/metadata-store.ts"
import type { FromWorker, Request, Response, SqliteOptions, ToWorker } from "./messages.ts"
import { readIdentityBeforeOpening, OpenedFile } from "./file.ts"
import { checkHost } from "./host.ts"
import { historyOperations } from "./history.ts"
import { transferOperations } from "./transfer.ts"
import { anchorOf, firstSeqOf } from "#backends/metadata/row-anchor.ts"
import { READ_OPERATIONS, type SyncOperations, outcomeOf } from "#backends/metadata/store-calls.ts"
import { failureOf, inTransaction, openDatabase, whileBusy, prepareAll, rowOf, rowsOf, misconfigured } from "./open.ts"
import { NOW_MS } from "./schema.ts"

const isMember = (endMaxMs: number | string): string =>
  `(agents.expires_at_ms > ${NOW_MS} AND agents.expires_at_ms <= ${NOW_MS} + ${endMaxMs})`

const expiryOf = (ttlMs: string): string => `iif(${ttlMs} = 0, 0, ${NOW_MS} + ${ttlMs})`

const AGENT_COLUMNS =
  "node_id AS nodeId, name, session, region, zone, host, port, peer_host AS peerHost, peer_port AS peerPort"

const SQL = {
  append: `INSERT INTO commit_log (shard, seq, epoch, nonce, prev_nonce, is_kept, entry)
   SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7
   WHERE ?9 - ?8 + 1 = (SELECT count(*) FROM commit_log
     WHERE shard = ?1 AND seq BETWEEN ?8 AND ?9 AND nonce IN (SELECT value FROM json_each(?10)))
   ON CONFLICT (shard, seq) DO NOTHING`,
  discard: `DELETE FROM commit_log WHERE shard = ?1 AND seq = ?2 AND nonce = ?3
   AND ?5 - ?4 + 1 = (SELECT count(*) FROM commit_log
     WHERE shard = ?1 AND seq BETWEEN ?4 AND ?5 AND nonce IN (SELECT value FROM json_each(?6)))`,
  read: `SELECT shard, seq, epoch, nonce, prev_nonce AS prevNonce, is_kept AS isKept, entry FROM commit_log
   WHERE shard = ? AND seq > ? ORDER BY seq LIMIT ?`,
  now: `SELECT ${NOW_MS} AS nowMs`,
  tail: "SELECT seq, nonce FROM commit_log WHERE shard = ? ORDER BY seq DESC LIMIT 1",
  register: `INSERT INTO agents (node_id, name, session, region, zone, host, port, peer_host, peer_port, expires_at_ms)
   VALUES ((SELECT coalesce(max(node_id), 0) + 1 FROM agents), ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ${expiryOf("?9")})
   ON CONFLICT (name) DO UPDATE SET session = excluded.session, region = excluded.region, zone = excluded.zone,
     host = excluded.host, port = excluded.port, peer_host = excluded.peer_host, peer_port = excluded.peer_port,
     expires_at_ms = excluded.expires_at_ms
   WHERE agents.session = excluded.session OR NOT ${isMember(`max(${portLimits.membershipOfNameEndMs}, 2 * ?9)`)}
   RETURNING node_id AS nodeId`,
  renew: `UPDATE agents SET expires_at_ms = ${expiryOf("?1")} WHERE name = ?2 AND session = ?3`,
  deregister: `UPDATE agents SET expires_at_ms = 0, session = '${UUID_ZERO}' WHERE name = ? AND session = ?`,
  agentNamed: `SELECT ${AGENT_COLUMNS} FROM agents WHERE name = ?`,
  agents: `SELECT ${AGENT_COLUMNS} FROM agents
   WHERE ${isMember(portLimits.membershipEndMaxMs)} ORDER BY node_id`,
  recordMissingCopy: `INSERT INTO missing_copies (segment_id, bucket, object_key, is_damaged) VALUES (?, ?, ?, ?)
   ON CONFLICT (segment_id, bucket) DO UPDATE SET is_damaged = 1 WHERE excluded.is_damaged = 1`,
  missingCopies: `SELECT segment_id AS segmentId, object_key AS objectKey, bucket, is_damaged AS isDamaged FROM missing_copies
   WHERE (segment_id, bucket) > (?, ?) ORDER BY segment_id, bucket LIMIT ?`,
  damagedCopies: `SELECT segment_id AS segmentId, object_key AS objectKey, bucket, is_damaged AS isDamaged FROM missing_copies
   WHERE segment_id = ? AND is_damaged = 1`,
  forgetMissingCopy: "DELETE FROM missing_copies WHERE segment_id = ? AND bucket = ? AND is_damaged <= ?"
}

const makeOperations = (
  database: DatabaseSync,
  statements = prepareAll(database, SQL),
  history = historyOperations(database)
): SyncOperations => ({
  ...history,
  ...transferOperations(database, history.noteProgress),
  append: (row) => {
    const { shard, seq, epoch, nonce, prevNonce, isKept, entry } = row
    const condition = conditionOf(anchorOf(row))
    const { changes } = statements.append.run(shard, seq, epoch, nonce, prevNonce, isKept ? 1 : 0, entry, ...condition)
    return changes === 1 ? "appended" : "taken"
  },
  discard: ({ shard, anchor, rows }) =>
    inTransaction(database, () => {
      for (const { seq, nonce } of rows) statements.discard.run(shard, seq, nonce, ...conditionOf(anchor))
    }),
  read: ({ shard, after, limit }) => {
    const found = statements.read.iterate(shard, after, limit)
    const rows = found.map((row) => ({ ...row, isKept: row["isKept"] === 1 }) as unknown as LogRow)
    return firstWithin(rows, metadataStoreLimits.logBytesPerRead, ({ entry }) => entry.length)
  },
  // SQLite has no replicas, so every visible row is final.
  confirm: () => undefined,
  verifyPrimary: () => undefined,
  serverId: () => "",
  tail: (shard) => rowOf(statements.tail.get(shard)) ?? { seq: 0, nonce: UUID_ZERO },
  now: () => Number(statements.now.get()!["nowMs"]),
  register: ({ name, session, region, zone, host, port, peerHost, peerPort }, ttlMs) => {
    const entered = statements.register.get(name, session, region, zone, host, port, peerHost, peerPort, ttlMs)
    return entered === undefined ? "taken" : Number(entered["nodeId"])
  },
  renew: (agent, ttlMs) =>
    statements.renew.run(ttlMs, agent.name, agent.session).changes === 1 ? "renewed" : "superseded",
  deregister: ({ name, session }) => void statements.deregister.run(name, session),
  agentNamed: (name) => rowOf(statements.agentNamed.get(name)),
  agents: () => rowsOf(statements.agents.all()),
  recordMissingCopies: (copies) =>
    inTransaction(database, () => {
      for (const { segmentId, bucket, objectKey, isDamaged } of copies) {
        statements.recordMissingCopy.run(segmentId, bucket, objectKey, isDamaged ? 1 : 0)
      }
    }),
  missingCopies: ({ after, limit }) =>
    statements.missingCopies.all(after?.segmentId ?? "", after?.bucket ?? "", limit).map(copyOf),
  damagedCopies: (segmentIds) => segmentIds.flatMap((segmentId) => statements.damagedCopies.all(segmentId).map(copyOf)),
  forgetMissingCopies: (copies) =>
    inTransaction(database, () => {
      for (const { segmentId, bucket, isDamaged } of copies) {
        statements.forgetMissingCopy.run(segmentId, bucket, isDamaged ? 1 : 0)
      }
    })
})

const conditionOf = (anchor: RowSpan) => [firstSeqOf(anchor), anchor.lastSeq, JSON.stringify(anchor.nonces)]

const copyOf = ({ isDamaged, ...row }: Readonly<Record<string, unknown>>): MissingCopy =>
  ({ ...row, ...(isDamaged === 1 ? { isDamaged: true } : {}) }) as MissingCopy

const execute = (operations: SyncOperations, { id, operation, args }: Request): Response => {
  const run = operations[operation] as (...args: ReadonlyArray<unknown>) => unknown
  try {
    // The whole operation is retried. This is safe, because an operation that could not get the lock has changed
    // nothing.
    return { id, value: whileBusy(() => run(...args)) }
  } catch (error) {
    return { id, failure: failureOf(error, READ_OPERATIONS.has(operation) ? "read" : "write") }
  }
}

/**
 * Runs a batch of requests. No request runs on a file that is known to be removed or replaced. A batch with an append
 * checks the file both before it runs and after it commits, so an acknowledged append is always in the file that the
 * path refers to.
 */
const executeAll = (
  file: OpenedFile,
  operations: SyncOperations,
  requests: ReadonlyArray<Request>
): Array<Response> => {
  const mustCheck = requests.some(({ operation }) => operation === "append")
  const before = file.problem(mustCheck)
  if (before !== undefined) return requests.map(({ id }) => ({ id, failure: before }))
  const responses = requests.map((request) => execute(operations, request))
  const after = mustCheck ? file.problem(true) : undefined
  if (after === undefined) return responses
  return requests.map(({ id, operation }) => ({ id, failure: { ...after, outcome: outcomeOf(operation) } }))
}

/**
 * Returns the large buffers in the responses. Nothing else uses them, so they can be transferred to the agent's thread.
 */
const transferablesOf = (responses: ReadonlyArray<Response>): Array<ArrayBuffer> =>
  responses
    .flatMap((response) =>
      "value" in response && typeof response.value === "object" ? [response.value ?? []].flat(2) : []
    )
    .flatMap((part) => (largeBytesOf(part)?.buffer as ArrayBuffer | undefined) ?? [])

/** Returns the bytes of a log row, an index page, a segment list or a checkpoint chunk. */
const largeBytesOf = (part: object): Uint8Array | undefined =>
  part instanceof Uint8Array
    ? part
    : ((part as Partial<LogRow>).entry ?? (part as Partial<IndexPage>).page ?? (part as Partial<SegmentList>).list)

const serve = (): void => {
  const port = parentPort
  assert(port !== null, "the database thread is started by the agent")
  const post = (message: FromWorker, transfers: Array<ArrayBuffer> = []): void => port.postMessage(message, transfers)
  try {
    const options = workerData as SqliteOptions
    const before = readIdentityBeforeOpening(options)
    const host = checkHost(options.file)
    if ("refusal" in host) throw misconfigured(host.refusal)
    const database = openDatabase(options)
    const operations = whileBusy(() => makeOperations(database))
    const file = new OpenedFile(options.file, before)
    port.on("message", (message: ToWorker) => {
      if (message === "close") {
        database.close()
        return port.close()
      }
      const responses = executeAll(file, operations, message)
      post(responses, transferablesOf(responses))
    })
    post({ opened: true, identity: file.identity, warnings: host.warnings })
  } catch (error) {
    post({ failed: failureOf(error, "read") })
    port.close()
  }
}

serve()
