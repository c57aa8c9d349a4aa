/**
 * Decides which schema version the database may be migrated to [pure].
 *
 * An agent refuses a schema that is newer than it knows. So a new migration must not run while any agent of an earlier
 * release is left in the cluster. Each migration therefore waits until the log has reached the migration's format
 * level, which shows that all agents have been upgraded (docs/internals/decisions/0024). The sequencer records the format level
 * in the database, and the migration is applied when the next agent starts. The code must work both with and without
 * the migration.
 */

export interface LevelledMigration {
  /** The format level that the migration needs (core/log/format/format-level.ts). The default is 1. */
  readonly formatLevel?: number
}

/**
 * Returns the highest schema version that the format level allows. Migrations are numbered from 1 and applied in order.
 */
export const versionAt = (migrations: ReadonlyArray<LevelledMigration>, formatLevel: number): number => {
  const first = migrations.findIndex((migration) => (migration.formatLevel ?? 1) > formatLevel)
  return first < 0 ? migrations.length : first
}
