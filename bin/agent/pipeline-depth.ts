/** Chooses how many log entries may be in flight, which depends on the database [pure]. */
import { type DatabaseDurability } from "#core/ports/database-survival.ts"
import { type Topology } from "#regions/topology/topology.ts"

export const pipelineDepthOf = (
  { metadata, emulation, settings, settingSources }: Topology,
  database: DatabaseDurability
): number => {
  // SQLite syncs one commit after the other, so concurrent entries would only wait for each other.
  if (metadata.kind === "sqlite" && emulation === undefined) return 1
  // On CockroachDB, the agents' scans of the log would make them wait for each other (backends/emulation/latches.ts).
  return database.kind === "cockroachdb" && !settingSources.has("log.pipeline.depth") ? 1 : settings.pipelineDepth
}
