/** The operations of the database thread (worker.ts) that copy a database to the archive, and from it into another one. */
import { type DatabaseSync } from "node:sqlite"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import type { SyncOperations } from "../store-calls.ts"
import { inTransaction, rowsOf, prepareAll } from "./open.ts"

/** The tables that `clear` empties, each with the columns that identify a row. */
const CLEARED = {
  commit_log: "shard, seq",
  checkpoints: "rowid",
  index_pages: "rowid",
  segment_lists: "shard, bucket_set, period_ms, through_seq",
  missing_copies: "segment_id, bucket",
  shards: "shard",
  agents: "node_id"
}

export const transferOperations = (database: DatabaseSync, noteProgress: SyncOperations["noteProgress"]) => {
  const { rowsPerLoad, rowsPerClear } = portLimits
  const { notesAfter, agentsAfter, loadRow, loadAgent } = prepareAll(database, {
    notesAfter: `SELECT name, value FROM progress WHERE name > ? ORDER BY name LIMIT ${rowsPerLoad}`,
    agentsAfter: `SELECT node_id AS nodeId, name, host, port FROM agents WHERE node_id > ? ORDER BY node_id LIMIT ${rowsPerLoad}`,
    loadRow: `INSERT INTO commit_log (shard, seq, epoch, nonce, prev_nonce, is_kept, entry) VALUES (?, ?, ?, ?, ?, ?, ?)
     ON CONFLICT DO NOTHING`,
    loadAgent: `INSERT INTO agents (node_id, name, session, region, zone, host, port, expires_at_ms)
     VALUES (?, ?, '${UUID_ZERO}', '', '', ?, ?, 0) ON CONFLICT DO NOTHING`
  })
  const deletions = Object.entries(CLEARED).map(([table, key]) =>
    database.prepare(`DELETE FROM ${table} WHERE (${key}) IN (SELECT ${key} FROM ${table} LIMIT ${rowsPerClear})`)
  )
  return {
    progressNotes: (after = "") => rowsOf(notesAfter.all(after)),
    knownAgents: (after = 0) => rowsOf(agentsAfter.all(after)),
    load: ({ rows = [], notes = [], agents = [] }) =>
      inTransaction(database, () => {
        for (const { shard, seq, epoch, nonce, prevNonce, isKept, entry } of rows)
          loadRow.run(shard, seq, epoch, nonce, prevNonce, isKept ? 1 : 0, entry)
        for (const note of notes) noteProgress(note)
        for (const { nodeId, name, host, port } of agents) loadAgent.run(nodeId, name, host, port)
      }),
    clear: () => {
      for (const deletion of deletions) {
        const { changes } = deletion.run()
        if (changes > 0) return Number(changes)
      }
      return 0
    }
  } satisfies Partial<SyncOperations>
}
