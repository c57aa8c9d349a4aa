/**
 * Reads the regions of a CockroachDB database, and applies the topology's region configuration (region-config.ts).
 *
 * If the configuration fails with any error, it is reported as unfinished. The next attempt continues where the failed
 * one stopped.
 */
import { type DatabaseRegions } from "#core/ports/database-survival.ts"
import { type Run } from "./database.ts"
import { PostgresFailure, refusal } from "./failure.ts"
import { type Change, type SchemaSession, withGuard } from "./migration-guard.ts"
import { migrationStatements } from "./migrations.ts"
import {
  globalTableStatements,
  isRegionConfigDue,
  logTtlSteps,
  missingRegionsText,
  type RegionConfig,
  regionQueries,
  regionConfigText,
  regionStatements
} from "./region-config.ts"
import { sessionStatements } from "./statements.ts"

export type StepResult =
  | { readonly kind: "unchanged" | "applied" }
  /** `refused`: the next attempt will fail too, unless an operator changes something. */
  | { readonly kind: "failed" | "refused"; readonly why: string }

export interface Configured {
  readonly regionConfig: StepResult
  /** The result of shortening the garbage collection TTL of the log's tables. It affects only speed and disk space. */
  readonly logTtl: StepResult
}

export const readDatabaseRegions = async (run: Run): Promise<DatabaseRegions> => {
  const [row] = (await run(regionQueries.databaseRegions)).rows
  if (row === undefined) throw refusal("Misconfigured", "SHOW DATABASES does not list the database", "statement")
  const textOf = (column: string): string | undefined => {
    const value = row[column]
    return typeof value === "string" && value !== "" ? value : undefined
  }
  const goal = textOf("goal")
  return {
    goal: goal === "region" || goal === "zone" ? goal : "none",
    regions: textOf("regions")?.split(",") ?? [],
    primaryRegion: textOf("primaryRegion"),
    secondaryRegion: textOf("secondaryRegion")
  }
}

/**
 * Fails if the CockroachDB cluster lacks a region of the configuration. The check comes before any change, because a
 * configuration that stopped after setting the primary region would make the database less safe than before.
 */
export const requireClusterRegions = async (run: Run, wanted: RegionConfig): Promise<void> => {
  const known = (await run(regionQueries.clusterRegions)).rows.map((row) => String(row["region"]))
  const why = missingRegionsText(wanted, known)
  if (why !== undefined) throw refusal("Misconfigured", why, "statement")
}

/** Sets the regions and the survival goal. The caller must hold the migration guard. */
export const setRegions = (session: SchemaSession, wanted: RegionConfig, change: Change): Promise<StepResult> =>
  attempt(async () => {
    const actual = await readDatabaseRegions(session.run)
    const statements = regionStatements(session.database, wanted, actual)
    if (statements.length === 0) return "unchanged"
    if (wanted.regions.some((region) => !actual.regions.includes(region))) {
      await requireClusterRegions(session.run, wanted)
    }
    for (const statement of statements) await change(statement)
    return "applied"
  })

/**
 * Applies the missing parts of the configuration to a database that already has its tables. With `always`, it also
 * undoes a manual change of the primary region (see `isRegionConfigDue`).
 */
export const configure = async (
  session: SchemaSession,
  wanted: RegionConfig,
  when: "if-due" | "always"
): Promise<Configured> => ({
  regionConfig: await setAndRecord(session, wanted, when),
  logTtl: await setLogTtl(session)
})

const setAndRecord = (session: SchemaSession, wanted: RegionConfig, when: "if-due" | "always"): Promise<StepResult> =>
  attempt(async () => {
    const { run } = session
    const recorded = async (): Promise<string> => String((await run(sessionStatements.identity)).rows[0]?.["placement"])
    if (when === "if-due" && !isRegionConfigDue(wanted, await readDatabaseRegions(run), await recorded())) {
      return "unchanged"
    }
    return await withGuard(session, async (change) => {
      const regions = await setRegions(session, wanted, change)
      const text = regionConfigText(wanted)
      if ("why" in regions || (regions.kind === "unchanged" && (await recorded()) === text)) return regions
      for (const statement of globalTableStatements) await change(statement)
      await run(migrationStatements.recordRegionConfig, text)
      return "applied"
    })
  })

/**
 * Shortens the garbage collection TTL of each of the log's tables, unless it already has its own zone configuration. In
 * that case Meridian or the operator has set the configuration, and it is never overwritten.
 */
const setLogTtl = (session: SchemaSession): Promise<StepResult> =>
  attempt(async () => {
    let result: "unchanged" | "applied" = "unchanged"
    for (const { readZone, shorten } of logTtlSteps) {
      const [zone] = (await session.run(readZone)).rows
      if (String(zone?.["target"]).startsWith("TABLE ")) continue
      await withGuard(session, (change) => change(shorten))
      result = "applied"
    }
    return result
  })

/** CockroachDB's codes for a missing enterprise build or licence. */
const LICENCE_CODES: ReadonlySet<string | undefined> = new Set(["XXC01", "XXC02"])

const attempt = async (step: () => Promise<StepResult | "unchanged" | "applied">): Promise<StepResult> => {
  try {
    const result = await step()
    return typeof result === "string" ? { kind: result } : result
  } catch (error) {
    if (!(error instanceof PostgresFailure)) throw error
    const isRefused = error.reason === "Misconfigured" || LICENCE_CODES.has(error.code)
    return { kind: isRefused ? "refused" : "failed", why: error.message }
  }
}
