/**
 * All statements that the PostgreSQL adapter sends, except for those that create tables (migrations.ts), configure
 * their regions (region-config.ts) or use the ring (body-ring.ts) [pure]. PostgreSQL 15+ and CockroachDB share them.
 *
 * A lint (test/lint/sql-subset.ts) checks these rules:
 * - Only SQL that both databases support is used.
 * - Every placeholder has a cast, because CockroachDB infers one type per placeholder.
 * - Times come from the database's clock.
 * - No statement needs an explicit transaction.
 *
 * The hot path is `append`. It inserts one row, with no foreign key, no secondary index and no ON CONFLICT. It also
 * checks that the rows of its anchor exist, which is cheap because they are adjacent. If a server has lost rows in a
 * failover, this check keeps it from accepting a row after them. The check reads no slot whose row is still in flight,
 * so concurrent appends neither wait for each other nor conflict under serializable isolation.
 */
import { Record } from "effect"
import { kebabCase } from "effect/String"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"

export interface Statement {
  /** The name of the statement. Each connection also uses it as the name of the prepared statement. */
  readonly name: string
  readonly sql: string
  /** The text for PostgreSQL, if it differs from the text for CockroachDB. */
  readonly postgresSql?: string
  /** A read has no effect, no matter how it fails. */
  readonly kind: "read" | "write"
  /** False for statements that set up a session. They use the simple query protocol, several in one batch. */
  readonly isPrepared: boolean
}

/** Names each statement of a table after its key, unless it has a name: `pageSince` becomes `page-since`. */
export const namedByKey = <Key extends string>(table: Record<Key, Statement>): Readonly<Record<Key, Statement>> =>
  Record.map(table, (statement, key) => ({ ...statement, name: statement.name || kebabCase(key) }))

/** The name is omitted only in a table of `namedByKey`. */
const define =
  (kind: Statement["kind"], isPrepared: boolean) =>
  (sql: string, name = ""): Statement => ({ name, sql: onOneLine(sql), kind, isPrepared })

export const read = define("read", true)
export const write = define("write", true)
/** Defines a statement that has no placeholders and is not prepared. */
export const session = define("read", false)
/** Schema changes are not prepared, because each runs only once. */
export const change = define("write", false)

/** Puts the SQL on one line, for the database's logs and for messages. */
const onOneLine = (sql: string): string => sql.trim().replaceAll(/\s*\n\s*/g, " ")

/**
 * The SQL condition for a membership or a migration guard that has not expired. An expiry time more than `longestMs` in
 * the future is treated as expired, because it must have been written while the database's clock was wrong.
 */
export const isHeld = (longestMs: number | string): string =>
  `(expires_at > now() AND expires_at <= now() + ${longestMs} * INTERVAL '1 millisecond')`

/** The expiry time of an ended membership or lease. With `now()`, it would return if the clock were set back. */
export const ENDED = "'1970-01-01 00:00:00+00'::TIMESTAMPTZ"

/** The SQL expression for the expiry time of a membership whose TTL in milliseconds is in `placeholder`. */
const endAfter = (placeholder: string): string =>
  `CASE WHEN ${placeholder}::INT8 = 0 THEN ${ENDED} ELSE now() + ${placeholder}::INT8 * INTERVAL '1 millisecond' END`

const PAGE = `topic_id AS "topicId", partition_index AS "partition", base_offset AS "baseOffset",
  next_offset AS "nextOffset", max_timestamp_ms AS "maxTimestampMs", page`

const APPEND = "INSERT INTO commit_log (shard, seq, epoch, nonce, prev_nonce, is_kept, entry)"
const APPENDED = "$1::INT4, $2::INT8, $3::INT8, $4::UUID, $5::UUID, $6::BOOL, $7::BYTEA"
/** Returns the SQL condition that the slots from `first` to `last` hold the rows of an anchor, which has these nonces. */
const hasAnchor = (first: string, last: string, nonces: string): string =>
  `${last}::INT8 - ${first}::INT8 + 1 = (SELECT count(*) FROM commit_log
  WHERE shard = $1::INT4 AND seq BETWEEN ${first}::INT8 AND ${last}::INT8 AND nonce = ANY(${nonces}::UUID[]))`
const IS_ANCHORED = hasAnchor("$8", "$9", "$10")

/**
 * Raises `synchronous_commit` to `on`. The server, the role or the session's previous user may have lowered it. With
 * `off`, `local` or `remote_write`, a commit is acknowledged before it is on the disk of the synchronous standby.
 */
const durably = (span: "session" | "transaction"): string =>
  `set_config('synchronous_commit', CASE WHEN current_setting('synchronous_commit') = 'remote_apply'
     THEN 'remote_apply' ELSE 'on' END, ${span === "transaction"})`

export const DURABLE_SESSION = durably("session")
/**
 * Sets `synchronous_commit` for one transaction. A commit uses the value that is set at the end of its transaction, so
 * this works in whichever session a pooler chooses for the statement.
 */
const DURABLY = durably("transaction")

const HAS_STANDBY = "current_setting('synchronous_standby_names') <> ''"

/**
 * Identifies a server, and changes with its promotion. It is NULL on a primary whose commits wait for no standby
 * (primary-lease.ts). A demoted primary has a key although Patroni has cleared its list, because a pooler still uses it.
 */
const SERVER_KEY = `CASE WHEN ${HAS_STANDBY} OR pg_is_in_recovery()
  THEN concat(extract(epoch FROM pg_postmaster_start_time()), ' ', pg_is_in_recovery()) END AS "serverKey"`

const SERVER = onOneLine(`(SELECT ${SERVER_KEY}) AS server`)

/**
 * Adds the server's key to the rows of a read on PostgreSQL. An empty result becomes one row without `isFound`. A left
 * join without a condition is always a nested loop, so the rows keep their order.
 */
export const withServerKey = (sql: string): string =>
  `SELECT * FROM ${SERVER} LEFT JOIN (SELECT true AS "isFound", * FROM (${sql}) AS result) AS found ON true`

/** Changes with the server and with its synchronous standbys (append-guard.ts). */
const SETUP =
  "concat(extract(epoch FROM pg_postmaster_start_time()), ' ', current_setting('synchronous_standby_names'))"

const DURABLE_APPEND = `${APPEND} SELECT ${APPENDED} FROM ${DURABLY} WHERE ${IS_ANCHORED}`

/** Only PostgreSQL gets this statement. */
export const guardedAppend = write(`${DURABLE_APPEND} AND ${SETUP} = $11::TEXT`, "guarded-append")

const LOG_ROW = `shard, seq, epoch, nonce, prev_nonce AS "prevNonce", is_kept AS "isKept", entry`
/** The running sum limits the size of the result. The first row is always returned, whatever its size. */
const FROM_NEXT_ROWS = `
  FROM (SELECT shard, seq, epoch, nonce, prev_nonce, is_kept, entry, sum(length(entry)) OVER (ORDER BY seq) AS bytes
    FROM (SELECT shard, seq, epoch, nonce, prev_nonce, is_kept, entry FROM commit_log
      WHERE shard = $1::INT4 AND seq > $2::INT8 ORDER BY seq LIMIT $3::INT8) AS candidates) AS counted
  WHERE bytes <= $4::INT8 OR bytes = length(entry) ORDER BY seq`

export const logStatements = namedByKey({
  append: {
    ...write(`${APPEND} SELECT ${APPENDED} WHERE ${IS_ANCHORED}`),
    postgresSql: onOneLine(DURABLE_APPEND)
  },
  /** It names each slot, so that CockroachDB does not scan the slots of other rows that are in flight. */
  discard: write(`DELETE FROM commit_log WHERE shard = $1::INT4 AND seq = ANY($2::INT8[]) AND nonce = ANY($3::UUID[])
       AND ${hasAnchor("$4", "$5", "$6")}`),
  read: {
    ...read(`SELECT ${LOG_ROW} ${FROM_NEXT_ROWS}`),
    postgresSql: onOneLine(`SELECT ${LOG_ROW}, ${HAS_STANDBY} AS "hasStandby" ${FROM_NEXT_ROWS}`)
  },
  tail: read("SELECT seq, nonce FROM commit_log WHERE shard = $1::INT4 ORDER BY seq DESC LIMIT 1"),
  /**
   * The start time, in microseconds, distinguishes servers. The postmaster survives the crash of a backend, but the crash
   * resets the statistics. Every user may read both times. CockroachDB loses no commits, so its id never changes.
   */
  serverId: {
    ...read("SELECT '' AS id"),
    postgresSql: onOneLine(`SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ',
      (SELECT extract(epoch FROM stats_reset) FROM pg_stat_bgwriter)) AS id`)
  },
  /** Each statement runs in its own transaction, so `now()` is the time at which the statement started. */
  now: read(`SELECT (extract(epoch FROM now()) * 1000)::INT8 AS "nowMs"`),
  /** Finds the highest seq that one `trim` deletes. It limits the rows to $3, and their bytes to $4. */
  trimmable: read(`SELECT max(seq) AS last FROM (SELECT seq, size, sum(size) OVER (ORDER BY seq) AS bytes
       FROM (SELECT seq, length(entry) AS size FROM commit_log
         WHERE shard = $1::INT4 AND seq <= $2::INT8 AND NOT is_kept ORDER BY seq LIMIT $3::INT8) AS oldest) AS counted
     WHERE bytes - size < $4::INT8`),
  cut: write(`DELETE FROM commit_log WHERE shard = $1::INT4 AND seq IN
       (SELECT seq FROM commit_log WHERE shard = $1::INT4 AND seq > $2::INT8 ORDER BY seq DESC LIMIT $3::INT8)`),
  trim: write("DELETE FROM commit_log WHERE shard = $1::INT4 AND seq <= $2::INT8 AND NOT is_kept")
})

/** Takes one of the process's advisory locks. It sets its own timeout, because a pooled session has none. */
const inTurn = (lock: number): string =>
  `(SELECT pg_advisory_xact_lock($1::INT4, ${lock})
    FROM set_config('lock_timeout', '${metadataStoreLimits.postgresStatementMs}', true)) AS turn`

/**
 * Only PostgreSQL gets these statements (confirmation.ts). Locking a row writes to the WAL, so the commit waits for the
 * standby. The row lock is shared, so agents do not wait for each other.
 *
 * No timeout ends the wait for a standby, even after the client has left. $1 identifies the process, whose retries wait
 * for the advisory lock instead. They do time out, so they cannot use up the server's connections.
 */
export const confirmStatements = {
  rows: write(
    `SELECT seq FROM commit_log CROSS JOIN ${DURABLY} CROSS JOIN ${inTurn(1)}
     WHERE shard = $2::INT4 AND seq BETWEEN $3::INT8 AND $4::INT8 AND nonce = ANY($5::UUID[])
     FOR KEY SHARE OF commit_log`,
    "confirm-rows-on-standby"
  ),
  commits: write(
    `SELECT ${SERVER_KEY} FROM database_identity CROSS JOIN ${DURABLY} CROSS JOIN ${inTurn(2)}
     FOR KEY SHARE OF database_identity`,
    "confirm-commits-on-standby"
  )
}

/** Only a recovery on PostgreSQL sends these statements (server-pin.ts). */
export const transactionStatements = namedByKey({
  begin: session("BEGIN ISOLATION LEVEL READ COMMITTED"),
  commit: session("COMMIT")
})

const LIST_OF_COUNT = `l.shard = t.shard AND l.bucket_set = t.bucket_set AND l.period_ms = t.period_ms
  AND l.through_seq = t.through_seq AND l.segment_count = t.count_before`

const PAGE_FIELDS = "base_offset, next_offset, max_timestamp_ms, page"

const OF_RANGE = "topic_id = t.topic_id AND partition_index = t.partition_index"

/** Runs the subquery for each range, whose fourth column is `bound`. The running sum limits the size of the result. */
const pagesOfEach = (bound: string, subquery: string): string =>
  `SELECT range_index AS "range", base_offset AS "baseOffset", next_offset AS "nextOffset",
     max_timestamp_ms AS "maxTimestampMs", page
   FROM (SELECT range_index, ${PAGE_FIELDS}, sum(length(page)) OVER (ORDER BY range_index, base_offset) AS bytes
     FROM (SELECT range_index, ${PAGE_FIELDS}
       FROM unnest($1::UUID[], $2::INT4[], $3::INT8[], $4::INT8[], $5::INT8[]) WITH ORDINALITY
         AS t (topic_id, partition_index, from_offset, ${bound}, pages_max, range_index)
       CROSS JOIN LATERAL (${subquery}) AS found
       ORDER BY range_index, base_offset LIMIT $6::INT8) AS candidates) AS counted
   WHERE bytes - length(page) < $7::INT8 ORDER BY range_index, base_offset`

const PAGES_AFTER = "topic_id = $1::UUID AND (partition_index, base_offset) > ($2::INT4, $3::INT8)"

export const historyStatements = namedByKey({
  writeCheckpointChunk: write(`INSERT INTO checkpoints (shard, seq, chunk, chunk_count, size, body)
     VALUES ($1::INT4, $2::INT8, $3::INT4, $4::INT4, $5::INT4, $6::BYTEA) ON CONFLICT (shard, seq, chunk) DO NOTHING`),
  checkpoints: read(`SELECT seq, count(*) AS "chunkCount", sum(size) AS bytes FROM checkpoints WHERE shard = $1::INT4
     GROUP BY seq HAVING count(*) = max(CASE WHEN chunk = 0 THEN chunk_count END) ORDER BY seq DESC`),
  readCheckpointChunk: read(
    "SELECT body FROM checkpoints WHERE shard = $1::INT4 AND seq = $2::INT8 AND chunk = $3::INT4"
  ),
  deleteCheckpointChunks: write(`DELETE FROM checkpoints WHERE shard = $1::INT4 AND (seq, chunk) IN
       (SELECT seq, chunk FROM checkpoints WHERE shard = $1::INT4 AND seq < $2::INT8 AND seq <> $3::INT8
        ORDER BY seq, chunk LIMIT $4::INT8)`),
  // The same statement finds the incomplete checkpoints and deletes their chunks, so it cannot delete chunks that are
  // written after it has started.
  deleteIncompleteChunks: write(`DELETE FROM checkpoints WHERE shard = $1::INT4 AND (seq, chunk) IN
       (SELECT seq, chunk FROM checkpoints WHERE shard = $1::INT4 AND seq < $2::INT8 AND seq <> $3::INT8 AND seq IN
          (SELECT seq FROM checkpoints WHERE shard = $1::INT4 GROUP BY seq
           HAVING count(*) <> coalesce(max(CASE WHEN chunk = 0 THEN chunk_count END), 0))
        ORDER BY seq, chunk LIMIT $4::INT8)`),
  // The rows are sorted, so that two agents that write the same pages cannot deadlock.
  writeIndexPages:
    write(`INSERT INTO index_pages (topic_id, partition_index, base_offset, next_offset, max_timestamp_ms, page)
     SELECT t.topic_id, t.partition_index, t.base_offset, t.next_offset, t.max_timestamp_ms, t.page
     FROM unnest($1::UUID[], $2::INT4[], $3::INT8[], $4::INT8[], $5::INT8[], $6::BYTEA[])
       AS t (topic_id, partition_index, base_offset, next_offset, max_timestamp_ms, page)
     ORDER BY t.topic_id, t.partition_index, t.base_offset
     ON CONFLICT (topic_id, partition_index, base_offset) DO NOTHING`),
  pageOfOffset: read(`SELECT ${PAGE} FROM index_pages
     WHERE topic_id = $1::UUID AND partition_index = $2::INT4 AND base_offset <= $3::INT8
     ORDER BY base_offset DESC LIMIT 1`),
  // Each range costs at most two index lookups. The lateral subqueries here and in `deleteIndexPagesBefore` take their
  // limit from a column, because CockroachDB turns a lateral subquery with a constant limit into a join that reads all
  // pages of the partition.
  pagesOfRanges: read(
    pagesOfEach(
      "to_offset",
      `(SELECT ${PAGE_FIELDS} FROM index_pages WHERE ${OF_RANGE} AND base_offset <= t.from_offset
        ORDER BY base_offset DESC LIMIT 1)
       UNION ALL
       (SELECT ${PAGE_FIELDS} FROM index_pages
        WHERE ${OF_RANGE} AND base_offset > t.from_offset AND base_offset < t.to_offset
        ORDER BY base_offset LIMIT t.pages_max)
       ORDER BY base_offset LIMIT t.pages_max`
    )
  ),
  // Each row is a `pageSince` or, without a timestamp, a `pageOfLargestTimestamp`. The planner does not see the
  // timestamps, so `+ 0` keeps it from reading all older pages in the order of their offsets. A search then reads the
  // index entries of the newer pages, unless the first page matches.
  pagesOfSearches: read(
    pagesOfEach(
      "since_ms",
      `(SELECT ${PAGE_FIELDS} FROM index_pages WHERE ${OF_RANGE} AND t.since_ms IS NOT NULL AND base_offset = coalesce(
          (SELECT base_offset FROM index_pages
           WHERE ${OF_RANGE} AND max_timestamp_ms >= t.since_ms AND base_offset = t.from_offset),
          (SELECT min(base_offset + 0) FROM index_pages
           WHERE ${OF_RANGE} AND max_timestamp_ms >= t.since_ms AND base_offset >= t.from_offset)))
       UNION ALL
       (SELECT ${PAGE_FIELDS} FROM index_pages WHERE ${OF_RANGE} AND t.since_ms IS NULL AND base_offset >= t.from_offset
        ORDER BY max_timestamp_ms DESC, base_offset LIMIT t.pages_max)`
    )
  ),
  // The subquery finds the page in an index that has no page bodies, so only one page is read.
  pageSince: read(`SELECT ${PAGE} FROM index_pages
     WHERE topic_id = $1::UUID AND partition_index = $2::INT4 AND base_offset =
       (SELECT min(base_offset) FROM index_pages
        WHERE topic_id = $1::UUID AND partition_index = $2::INT4 AND max_timestamp_ms >= $3::INT8
          AND base_offset >= $4::INT8)`),
  pageOfLargestTimestamp: read(`SELECT ${PAGE} FROM index_pages
     WHERE topic_id = $1::UUID AND partition_index = $2::INT4 AND base_offset >= $3::INT8
     ORDER BY max_timestamp_ms DESC, base_offset LIMIT 1`),
  cutIndexPages: write(`DELETE FROM index_pages
     WHERE topic_id = $1::UUID AND partition_index = $2::INT4 AND next_offset > $3::INT8 AND base_offset < $4::INT8`),
  // Both deletions lock their rows in the order of the primary key, so that they cannot deadlock.
  deleteIndexPages: write(`DELETE FROM index_pages WHERE ${PAGES_AFTER} AND (partition_index, base_offset) IN
       (SELECT partition_index, base_offset FROM index_pages WHERE ${PAGES_AFTER}
        ORDER BY partition_index, base_offset LIMIT $4::INT8 FOR UPDATE)
     RETURNING partition_index AS "partition", base_offset AS "baseOffset"`),
  deleteIndexPagesBefore: write(`DELETE FROM index_pages USING
       (SELECT t.topic_id, t.partition_index, found.base_offset
        FROM unnest($1::UUID[], $2::INT4[], $3::INT8[]) AS t (topic_id, partition_index, end_offset)
        CROSS JOIN LATERAL (SELECT base_offset FROM index_pages
          WHERE ${OF_RANGE} AND base_offset < t.end_offset AND next_offset <= t.end_offset
          ORDER BY base_offset LIMIT least(t.end_offset, $4::INT8) FOR UPDATE) AS found
        LIMIT $4::INT8) AS chosen
     WHERE index_pages.topic_id = chosen.topic_id AND index_pages.partition_index = chosen.partition_index
       AND index_pages.base_offset = chosen.base_offset`),
  shrinkSegmentLists: write(`UPDATE segment_lists AS l SET segment_count = t.segment_count, list = t.list
     FROM unnest($1::INT4[], $2::TEXT[], $3::INT8[], $4::INT8[], $5::INT4[], $6::INT4[], $7::BYTEA[])
       AS t (shard, bucket_set, period_ms, through_seq, count_before, segment_count, list)
     WHERE ${LIST_OF_COUNT}`),
  deleteSegmentLists: write(`DELETE FROM segment_lists AS l
     USING unnest($1::INT4[], $2::TEXT[], $3::INT8[], $4::INT8[], $5::INT4[])
       AS t (shard, bucket_set, period_ms, through_seq, count_before)
     WHERE ${LIST_OF_COUNT}`),
  writeSegmentLists: write(`INSERT INTO segment_lists (shard, bucket_set, period_ms, through_seq, segment_count, list)
     SELECT t.shard, t.bucket_set, t.period_ms, t.through_seq, t.segment_count, t.list
     FROM unnest($1::INT4[], $2::TEXT[], $3::INT8[], $4::INT8[], $5::INT4[], $6::BYTEA[])
       AS t (shard, bucket_set, period_ms, through_seq, segment_count, list)
     ON CONFLICT (shard, bucket_set, period_ms, through_seq) DO NOTHING`),
  // The size of the result is limited in the same way as in `read`.
  segmentLists: read(`SELECT shard, bucket_set AS "bucketSet", period_ms AS "periodMs", through_seq AS "throughSeq",
       segment_count AS "segmentCount", list
     FROM (SELECT shard, bucket_set, period_ms, through_seq, segment_count, list,
         sum(length(list)) OVER (ORDER BY period_ms, through_seq) AS bytes
       FROM (SELECT shard, bucket_set, period_ms, through_seq, segment_count, list FROM segment_lists
         WHERE shard = $1::INT4 AND bucket_set = $2::TEXT AND period_ms >= $3::INT8 AND period_ms < $4::INT8
           AND (period_ms, through_seq) > ($5::INT8, $6::INT8)
         ORDER BY period_ms, through_seq LIMIT $7::INT8) AS candidates) AS counted
     WHERE bytes <= $8::INT8 OR bytes = length(list) ORDER BY period_ms, through_seq`),
  noteProgress: write(`INSERT INTO progress (name, value) VALUES ($1::TEXT, $2::INT8)
     ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE excluded.value > progress.value`),
  progress: read("SELECT value FROM progress WHERE name = $1::TEXT"),
  noteShard: write(`INSERT INTO shards (shard, epoch, holder, holder_region, home_region, trimmed_seq)
     VALUES ($1::INT4, $2::INT8, $3::TEXT, $4::TEXT, $5::TEXT, $6::INT8)
     ON CONFLICT (shard) DO UPDATE SET epoch = excluded.epoch, holder = excluded.holder,
       holder_region = excluded.holder_region, home_region = excluded.home_region, trimmed_seq = excluded.trimmed_seq
     WHERE excluded.epoch > shards.epoch
       OR (excluded.epoch = shards.epoch AND excluded.trimmed_seq >= shards.trimmed_seq)`),
  shardNotes: read(`SELECT shard, epoch, holder, holder_region AS "holderRegion", home_region AS "homeRegion",
       trimmed_seq AS "trimmedSeq" FROM shards ORDER BY shard`)
})

const AGENT_COLUMNS =
  'node_id AS "nodeId", name, session, region, zone, host, port, peer_host AS "peerHost", peer_port AS "peerPort"'

const RENEW = `UPDATE agents SET expires_at = ${endAfter("$3")} WHERE node_id = $1::INT4 AND session = $2::UUID`

export const memberStatements = namedByKey({
  // Registers an agent name that already exists, and keeps its node id. The statement does nothing if the name belongs
  // to another session that has not expired.
  reenter:
    write(`UPDATE agents SET session = $2::UUID, region = $3::TEXT, zone = $4::TEXT, host = $5::TEXT, port = $6::INT4,
       peer_host = $7::TEXT, peer_port = $8::INT4, expires_at = ${endAfter("$9")}
     WHERE name = $1::TEXT AND (session = $2::UUID OR NOT ${isHeld(`greatest(${portLimits.membershipOfNameEndMs}, 2 * $9::INT8)`)})
     RETURNING node_id AS "nodeId"`),
  // Rows are never deleted, so a node id is never reused. If several agents compete for the same id, only one gets it.
  enter: write(`INSERT INTO agents (node_id, name, session, region, zone, host, port, peer_host, peer_port, expires_at)
     SELECT coalesce(max(node_id), 0) + 1, $1::TEXT, $2::UUID, $3::TEXT, $4::TEXT, $5::TEXT, $6::INT4, $7::TEXT,
       $8::INT4, ${endAfter("$9")} FROM agents
     ON CONFLICT DO NOTHING RETURNING node_id AS "nodeId"`),
  agentNamed: read(`SELECT ${AGENT_COLUMNS} FROM agents WHERE name = $1::TEXT`),
  // This update finds the row by its primary key. A lookup by the index on `name` would cost CockroachDB another round
  // trip to the leaseholder. The row would stay locked for that much longer, and the lock blocks every listing of the
  // agents.
  renew: { ...write(RENEW), postgresSql: onOneLine(`${RENEW} RETURNING ${SERVER_KEY}, ${DURABLY}`) },
  leave: write(`UPDATE agents SET expires_at = ${ENDED}, session = '${UUID_ZERO}'::UUID
     WHERE name = $1::TEXT AND session = $2::UUID`),
  agents: read(`SELECT ${AGENT_COLUMNS} FROM agents WHERE ${isHeld(portLimits.membershipEndMaxMs)} ORDER BY node_id`)
})

export const copyStatements = namedByKey({
  recordMissingCopies: write(`INSERT INTO missing_copies (segment_id, bucket, object_key, is_damaged)
     SELECT t.segment_id, t.bucket, min(t.object_key), bool_or(t.is_damaged)
     FROM unnest($1::UUID[], $2::TEXT[], $3::TEXT[], $4::BOOL[]) AS t (segment_id, bucket, object_key, is_damaged)
     GROUP BY t.segment_id, t.bucket ORDER BY t.segment_id, t.bucket
     ON CONFLICT (segment_id, bucket) DO UPDATE SET is_damaged = true
     WHERE excluded.is_damaged AND NOT missing_copies.is_damaged`),
  missingCopies:
    read(`SELECT segment_id AS "segmentId", object_key AS "objectKey", bucket, is_damaged AS "isDamaged" FROM missing_copies
     WHERE (segment_id, bucket) > ($1::UUID, $2::TEXT) ORDER BY segment_id, bucket LIMIT $3::INT8`),
  damagedCopies:
    read(`SELECT segment_id AS "segmentId", object_key AS "objectKey", bucket, is_damaged AS "isDamaged" FROM missing_copies
     WHERE segment_id = ANY($1::UUID[]) AND is_damaged`),
  forgetMissingCopies:
    write(`DELETE FROM missing_copies USING unnest($1::UUID[], $2::TEXT[], $3::BOOL[]) AS t (segment_id, bucket, is_damaged)
     WHERE missing_copies.segment_id = t.segment_id AND missing_copies.bucket = t.bucket
       AND (t.is_damaged OR NOT missing_copies.is_damaged)`)
})

/** The statements that empty one table in the order of its primary key. */
export interface Clearing {
  /** A key that is not above any row's key. */
  readonly lowestKey: ReadonlyArray<unknown>
  /** Takes a key and a limit, and returns the keys from that one on. */
  readonly find: Statement
  /** Takes the first and the last key to delete. */
  readonly remove: Statement
}

const LOWEST = { INT4: -(2 ** 31), INT8: Number.MIN_SAFE_INTEGER, UUID: UUID_ZERO, TEXT: "" }

const clearing = (table: string, columns: Readonly<Record<string, keyof typeof LOWEST>>): Clearing => {
  const [name, key, types] = [table.replaceAll("_", "-"), Object.keys(columns).join(", "), Object.values(columns)]
  const keyAt = (first: number): string => types.map((type, index) => `$${first + index}::${type}`).join(", ")
  const rows = `FROM ${table} WHERE (${key}) >= (${keyAt(1)})`
  return {
    lowestKey: types.map((type) => LOWEST[type]),
    find: read(`SELECT ${key} ${rows} ORDER BY ${key} LIMIT $${types.length + 1}::INT8`, `clearable-${name}`),
    remove: write(`DELETE ${rows} AND (${key}) <= (${keyAt(types.length + 1)})`, `clear-${name}`)
  }
}

/** These statements copy a database to the archive, and from the archive into another database. */
export const transferStatements = namedByKey({
  progressNotes: read("SELECT name, value FROM progress WHERE name > $1::TEXT ORDER BY name LIMIT $2::INT8"),
  knownAgents: read(`SELECT node_id AS "nodeId", name, host, port FROM agents
     WHERE node_id > $1::INT4 ORDER BY node_id LIMIT $2::INT8`),
  loadRows: write(`${APPEND} SELECT t.shard, t.seq, t.epoch, t.nonce, t.prev_nonce, t.is_kept, t.entry
     FROM unnest($1::INT4[], $2::INT8[], $3::INT8[], $4::UUID[], $5::UUID[], $6::BOOL[], $7::BYTEA[])
       AS t (shard, seq, epoch, nonce, prev_nonce, is_kept, entry)
     ON CONFLICT (shard, seq) DO NOTHING`),
  loadNotes:
    write(`INSERT INTO progress (name, value) SELECT t.name, t.value FROM unnest($1::TEXT[], $2::INT8[]) AS t (name, value)
     ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE excluded.value > progress.value`),
  loadAgents:
    write(`INSERT INTO agents (node_id, name, session, region, zone, host, port, peer_host, peer_port, expires_at)
     SELECT t.node_id, t.name, '${UUID_ZERO}'::UUID, '', '', t.host, t.port, '', 0, ${ENDED}
     FROM unnest($1::INT4[], $2::TEXT[], $3::TEXT[], $4::INT4[]) AS t (node_id, name, host, port)
     ON CONFLICT DO NOTHING`)
})

export const clearings: ReadonlyArray<Clearing> = [
  clearing("commit_log", { shard: "INT4", seq: "INT8" }),
  clearing("checkpoints", { shard: "INT4", seq: "INT8", chunk: "INT4" }),
  clearing("index_pages", { topic_id: "UUID", partition_index: "INT4", base_offset: "INT8" }),
  clearing("segment_lists", { shard: "INT4", bucket_set: "TEXT", period_ms: "INT8", through_seq: "INT8" }),
  clearing("missing_copies", { segment_id: "UUID", bucket: "TEXT" }),
  clearing("shards", { shard: "INT4" }),
  clearing("agents", { node_id: "INT4" })
]

/**
 * Statements that set up a session or query the server and the schema. One of the `setUp…` statements runs on each new
 * connection.
 */
export const sessionStatements = namedByKey({
  setUpTimeout: session(`SET statement_timeout = ${metadataStoreLimits.postgresStatementMs}`),
  setUpMigrationTimeout: session(`SET statement_timeout = ${metadataStoreLimits.migrationStatementMs}`),
  version: session(`SELECT version() AS version, pg_backend_pid() AS "processId"`),
  readOnly: session("SHOW transaction_read_only"),
  identity: session(`SELECT database_id AS "databaseId", cluster, placement FROM database_identity`),
  schemaVersion: session("SELECT coalesce(max(version), 0) AS version FROM migrations"),
  mayCreateTables: session(`SELECT has_schema_privilege(current_schema(), 'CREATE') AS "mayCreate"`),
  privileges: read(`SELECT t.name AS "table", has_table_privilege(t.name, 'SELECT') AS "mayRead",
       has_table_privilege(t.name, 'INSERT') AND has_table_privilege(t.name, 'UPDATE')
         AND has_table_privilege(t.name, 'DELETE') AS "mayWrite"
     FROM unnest($1::TEXT[]) AS t (name)`)
})

/**
 * Only PostgreSQL gets this statement. Every user may read `pg_stat_database`. Agents cannot use the connections that
 * are reserved for superusers.
 */
export const readConnections = session(
  `SELECT sum(numbackends)::INT8 AS used,
     current_setting('max_connections')::INT8 - current_setting('superuser_reserved_connections')::INT8 AS allowed
   FROM pg_stat_database`,
  "connections"
)

/** Only PostgreSQL gets this statement. Every user may see the names of standbys and sessions, but not their state. */
export const readReplication = session(
  `SELECT current_setting('synchronous_standby_names') AS "waitsFor", ${SETUP} AS setup,
     nullif(current_setting('meridian.region', true), '') AS region,
     current_setting('meridian.failover_seconds', true) AS "failoverSeconds",
     current_setting('meridian.patroni_version', true) AS "patroniVersion",
     EXISTS (SELECT FROM pg_stat_activity WHERE application_name LIKE 'Patroni%') AS "hasPatroni",
     pg_is_in_recovery() AS "isStandby",
     coalesce(json_agg(application_name ORDER BY application_name), '[]')::TEXT AS connected
   FROM pg_stat_replication`,
  "replication"
)

/** Only PostgreSQL gets this statement. Every user may read the setting. */
export const readStandbyNames = session(`SELECT ${HAS_STANDBY} AS has_standby`, "standby-names")
