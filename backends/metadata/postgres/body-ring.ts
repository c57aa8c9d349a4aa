/**
 * Stores the entries with inline records in a ring of tables, which PostgreSQL can empty without writing their pages to
 * the WAL again (docs/internals/decisions/0034). Only PostgreSQL gets these statements.
 *
 * `commit_log` still has one row for each entry, and alone decides the slots. The row holds a stub, and the same
 * statement inserts the entry, its "body", into the open part of `log_bodies`. A trim deletes the rows as usual, and
 * then truncates the parts to which no row refers.
 *
 * Invariants:
 * - A part is truncated only if, under its exclusive lock, none of its bodies has a row.
 * - A part is opened only while it is empty, and for `postgresPartOpenMs`, so its bodies expire at about the same time.
 * - Without the ring, the permission to use it or an empty part, the entry is stored in its row.
 *
 * The ring has no schema version, so agents look for it.
 */
import { firstWithin } from "#backends/metadata/first-within.ts"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { type LogRow, type NewRow } from "#core/ports/metadata-store.ts"
import { type PostgresDatabase, rowsOf, type Run } from "./database.ts"
import { refusal } from "./failure.ts"
import { change, guardedAppend, logStatements, read, session, type Statement, write } from "./statements.ts"

const PARTS = `generate_series(0, ${metadataStoreLimits.postgresRingParts - 1})`
const partBytesIn = (schema: string): string => `pg_relation_size(to_regclass('${schema}log_bodies_' || number))`
const IS_UNUSED = `NOT EXISTS (SELECT FROM @.log_bodies JOIN @.commit_log USING (shard, seq, nonce) WHERE part = number)`

/** Extends an append, whose last placeholder is `last`, with a part and a body. */
const withBody = ({ name, sql, postgresSql = sql }: Statement, last: number): Statement =>
  write(
    `WITH appended AS (${postgresSql} RETURNING shard, seq, nonce) INSERT INTO log_bodies (part, shard, seq, nonce, body)
     SELECT $${last + 1}::INT4, shard, seq, nonce, $${last + 2}::BYTEA FROM appended`,
    `${name}-with-body`
  )

export const ringStatements = {
  // Autovacuum is off, because it would write the pages to the WAL again. The ring gets the privileges of `commit_log`.
  // The function runs as its owner, so its search path omits the ring's schema ("@."), where users may create functions.
  create: change(
    `DO $ring$ DECLARE number INT4; granted RECORD; BEGIN
       IF to_regclass('log_bodies') IS NOT NULL THEN RETURN; END IF;
       CREATE TABLE log_bodies (part INT4 NOT NULL, shard INT4 NOT NULL, seq INT8 NOT NULL, nonce UUID NOT NULL,
         body BYTEA NOT NULL) PARTITION BY LIST (part);
       CREATE INDEX log_bodies_seq ON log_bodies (shard, seq);
       FOR number IN SELECT ${PARTS} LOOP
         EXECUTE format('CREATE TABLE log_bodies_%s PARTITION OF log_bodies FOR VALUES IN (%1$s)
           WITH (autovacuum_enabled = false, toast.autovacuum_enabled = false)', number);
       END LOOP;
       FOR granted IN SELECT grantee, privilege_type FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
         WHERE oid = 'commit_log'::REGCLASS LOOP
         EXECUTE format('GRANT %s ON log_bodies, %s TO %s', granted.privilege_type,
           (SELECT string_agg('log_bodies_' || part, ', ') FROM ${PARTS} AS part),
           CASE granted.grantee WHEN 0 THEN 'PUBLIC' ELSE granted.grantee::REGROLE::TEXT END);
       END LOOP;
       EXECUTE replace($create$ CREATE OR REPLACE FUNCTION truncate_log_bodies() RETURNS VOID LANGUAGE plpgsql
         SECURITY DEFINER SET search_path = pg_catalog, pg_temp
         SET lock_timeout = ${metadataStoreLimits.postgresPartLockMs} AS $truncate$ DECLARE number INT4; BEGIN
           IF current_setting('transaction_isolation') <> 'read committed' THEN
             RAISE 'truncate_log_bodies() needs the isolation level READ COMMITTED';
           END IF;
           FOR number IN SELECT ${PARTS} LOOP
             CONTINUE WHEN ${partBytesIn("@.")} = 0 OR NOT ${IS_UNUSED};
             EXECUTE 'LOCK TABLE @.log_bodies_' || number;
             IF ${IS_UNUSED} THEN EXECUTE 'TRUNCATE @.log_bodies_' || number; END IF;
           END LOOP;
         END $truncate$ $create$, '@.', quote_ident(current_schema()) || '.');
       GRANT EXECUTE ON FUNCTION truncate_log_bodies TO PUBLIC;
     END $ring$`,
    "migration-ring"
  ),
  state: session(
    `SELECT to_regclass('log_bodies') IS NOT NULL AS "exists", min(number) AS "emptyPart" FROM ${PARTS} AS number
     WHERE has_table_privilege(to_regclass('log_bodies'), 'INSERT')
       AND has_table_privilege(to_regclass('log_bodies'), 'SELECT') AND ${partBytesIn("")} = 0`,
    "ring-state"
  ),
  append: withBody(logStatements.append, 10),
  guardedAppend: withBody(guardedAppend, 11),
  read: read("SELECT nonce, body FROM log_bodies WHERE shard = $1::INT4 AND seq = ANY($2::INT8[])", "read-bodies"),
  // An older snapshot would miss an append that commits just before the lock. The commit does not wait for a standby,
  // because it would hold the locks meanwhile, and the next trim repeats a truncation that a failover has lost.
  truncate: {
    ...change("", "truncate-bodies"),
    sql: "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;\nSET LOCAL synchronous_commit = local;\nSELECT truncate_log_bodies()"
  }
}

export const readRingState = async (run: Run): Promise<{ exists: boolean; emptyPart: number | null }> =>
  rowsOf<{ exists: boolean; emptyPart: number | null }>(await run(ringStatements.state))[0]!

/**
 * Extends a deletion that its caller repeats until it returns 0. The last call fails if a part stays locked, for example
 * by `pg_dump`, so that the caller tries again.
 */
export const truncatingAtEnd =
  <Args extends Array<unknown>>(database: PostgresDatabase, remove: (run: Run, ...args: Args) => Promise<number>) =>
  async (run: Run, ...args: Args): Promise<number> => {
    const deleted = await remove(run, ...args)
    if (deleted === 0 && database.is("postgres") && (await readRingState(run)).exists)
      await run(ringStatements.truncate)
    return deleted
  }

/** Returns a function that chooses the part for a row's entry, or null if the entry belongs in the row. */
export const makePartChoice = (): ((run: Run, row: NewRow) => Promise<number | null>) => {
  let open: { part: number | null; readonly untilMs: number } = { part: null, untilMs: 0 }
  return async (run, { isShortLived, entry }) => {
    if (isShortLived !== true || entry.length < metadataStoreLimits.postgresBodyBytesMin) return null
    if (performance.now() < open.untilMs) return open.part
    // Other appends do not wait for the query.
    open = { part: null, untilMs: performance.now() + metadataStoreLimits.postgresPartOpenMs }
    return (open.part = (await readRingState(run)).emptyPart)
  }
}

const NONCE_BYTES = 16
const STUB_BYTES = NONCE_BYTES + 4

/** A stub is the row's own nonce, which is random and therefore starts no entry, and the size of the body. */
export const stubOf = ({ nonce, entry }: LogRow): Buffer => {
  const stub = Buffer.alloc(STUB_BYTES)
  stub.write(nonce.replaceAll("-", ""), "hex")
  stub.writeUInt32BE(entry.length, NONCE_BYTES)
  return stub
}

const bodyBytesOf = (row: LogRow): number | undefined => {
  if (row.entry.length !== STUB_BYTES) return undefined
  const entry = Buffer.from(row.entry)
  return entry.compare(stubOf(row), 0, NONCE_BYTES, 0, NONCE_BYTES) === 0 ? entry.readUInt32BE(NONCE_BYTES) : undefined
}

/** Replaces stubs with their bodies, and omits the rows that then exceed the size of a read. */
export const readBodies = async <Row extends LogRow>(run: Run, found: ReadonlyArray<Row>): Promise<Array<Row>> => {
  const rows = firstWithin(found, metadataStoreLimits.logBytesPerRead, (row) => bodyBytesOf(row) ?? row.entry.length)
  const seqs = rows.filter((row) => bodyBytesOf(row) !== undefined).map(({ seq }) => seq)
  if (seqs.length === 0) return rows
  const stored = rowsOf<{ nonce: string; body: Buffer }>(await run(ringStatements.read, rows[0]!.shard, seqs))
  const bodies = new Map(stored.map(({ nonce, body }) => [nonce, body]))
  return rows.map((row) => {
    const entry = bodyBytesOf(row) === undefined ? row.entry : bodies.get(row.nonce)
    if (entry !== undefined) return { ...row, entry }
    throw refusal("Unavailable", `the row at seq ${row.seq} was gone before its entry was read`, "statement")
  })
}
