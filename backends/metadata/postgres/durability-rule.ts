/**
 * Decides whether the database's commits survive the loss of a region [pure]. Agents, the status, inline writes, the
 * outage rule and `meridian metadata check` all use this verdict.
 *
 * PostgreSQL does not know where its standbys run. A standby's region is therefore the one that its name contains. With
 * the primary in us-east-1:
 *
 *     ANY 1 (us-west-2, db_eu_west_1)    survives the region
 *     ANY 1 (us-east-1-b, us-west-2)     does not, because the first standby alone can confirm a commit
 *     ANY 1 (node2, node3)               does only if the operator states that all standbys are remote
 *
 * Invariants:
 * - A standby that is down never worsens the verdict, because commits then wait for it or for another one.
 * - No message offers to give up the requirement for a state that may pass by itself.
 */
import { settingAdvice } from "#core/model/text/setting-advice.ts"
import { type DatabaseServer } from "#core/ports/database-servers.ts"
import { type DatabaseRegions, type PostgresFailover, type ServerDurability } from "#core/ports/database-survival.ts"

export interface DurabilityPolicy {
  /** The names of the topology's regions. */
  readonly regions: ReadonlyArray<string>
  /** Whether agents refuse a database that does not survive a region. */
  readonly isRequired: boolean
  /** The operator's statement for the standbys whose regions are unknown (`metadata.standby.remote`). */
  readonly areStandbysRemote: boolean
}

export interface Replication {
  /** The setting `synchronous_standby_names`. It is empty if commits wait for no standby. */
  readonly waitsFor: string
  /** The names of the connected standbys. */
  readonly connected: ReadonlyArray<string>
  /** The primary's region, if it is known. */
  readonly region: string | undefined
  /** Whether Patroni has a session on the server. */
  readonly hasPatroni: boolean
  /** An open connection, or a pooler, can lead to a primary that has been demoted. */
  readonly isStandby: boolean
}

/** Returns why agents must not write to the database, with the fix, or undefined if they may. */
export const refusalOf = (durability: ServerDurability, { isRequired }: DurabilityPolicy): string | undefined => {
  if (!isRequired || durability.survives === "region") return undefined
  const reason = `it is not known to survive the loss of a region, because ${durability.why}`
  return durability.survives === "unknown" || durability.mayPass === true
    ? reason
    : `${reason}. To accept that such a loss can lose acknowledged writes, ${settingAdvice("metadata.standby.required", false)}`
}

export const goalDurability = (
  goal: DatabaseRegions["goal"] | undefined,
  why: string | undefined
): ServerDurability => {
  const kind = "cockroachdb"
  if (goal === "region") return { kind, survives: "region" }
  if (goal === undefined)
    return { kind, survives: "unknown", why: `the survival goal of CockroachDB is unknown: ${why}` }
  const fix = why ?? "give it three regions of the topology, and run `meridian metadata migrate --config FILE`"
  return { kind, survives: "server", why: `CockroachDB does not have the survival goal REGION FAILURE: ${fix}` }
}

export const standbyDurability = (replication: Replication, policy: DurabilityPolicy): ServerDurability => {
  const kind = "postgres"
  const { needed, names } = parseStandbyNames(replication.waitsFor)
  if (names.length === 0) return { kind, survives: "nothing", ...withoutStandbys(replication) }
  const candidates = candidatesOf(names, replication.connected)
  const standbys = candidates.filter((name) => name !== BACKUP_NAME)
  const doubts = standbys.flatMap((name) => doubtAbout(name, replication.region, policy) ?? [])
  if (doubts.length >= needed) return { kind, survives: "server", why: doubts[0]! }
  const backups = candidates.length - standbys.length
  return doubts.length + backups < needed
    ? { kind, survives: "region" }
    : { kind, survives: "server", why: BACKUP_DOUBT, mayPass: true }
}

const withoutStandbys = ({ isStandby, hasPatroni }: Replication): { why: string; mayPass?: true } => {
  const fact = "PostgreSQL has no synchronous standby"
  if (isStandby) return { why: "the PostgreSQL server is no longer the primary: wait for the failover", mayPass: true }
  if (!hasPatroni) return { why: `${fact}: add one in another region, and list it in synchronous_standby_names` }
  const fix = "wait until Patroni has listed one, or, if that does not happen, set its synchronous_mode to quorum"
  return { why: `${fact}: ${fix}, and synchronous_mode_strict to true`, mayPass: true }
}

/**
 * Collects the facts for the forecast. Unlike the verdict, it counts only the standbys that work now. `*` matches none,
 * because Patroni lists every standby that it could promote by name.
 */
export const failoverOf = (
  replication: Replication & Readonly<Record<"failoverSeconds" | "patroniVersion", string | null>>,
  servers: ReadonlyArray<Pick<DatabaseServer, "region" | "state">>,
  policy: DurabilityPolicy
): PostgresFailover => {
  const { waitsFor, connected, region: primary, failoverSeconds, hasPatroni } = replication
  const { needed, names } = parseStandbyNames(waitsFor)
  const isQuorum = /^\s*any\s+\d/i.test(waitsFor) && standbyDurability(replication, policy).survives === "region"
  const listed = connected.filter((name) => names.includes(name.toLowerCase()))
  const [version = null] = /^\d{1,4}(?:\.\d{1,4}){0,3}$/.exec(replication.patroniVersion ?? "") ?? []
  const reached = servers.filter(({ state }) => state === "primary" || state === "standby")
  return {
    primaryRegion: primary ?? null,
    // PostgreSQL accepts any text in a custom setting.
    promotionMs: /^[1-9]\d{0,4}$/.test(failoverSeconds ?? "") ? Number(failoverSeconds) * 1_000 : null,
    standbysNeeded: isQuorum ? needed : null,
    standbyRegions: listed.flatMap((name) => regionOf(name, primary, policy) ?? []),
    reachedRegions: [...new Set(reached.flatMap(({ region }) => region ?? []))],
    ...(hasPatroni && { patroniVersion: version })
  }
}

/** The setting is `[FIRST | ANY] N (NAME, …)` or `NAME, …`. The server accepts no other form, and ignores case. */
const parseStandbyNames = (setting: string): { readonly needed: number; readonly names: ReadonlyArray<string> } => {
  const [, needed = "1", list = setting] = /^\s*(?:first|any)?\s*(\d+)\s*\((.*)\)\s*$/is.exec(setting) ?? []
  const names = Array.from(list.matchAll(/"((?:[^"]|"")*)"|[^\s,"]+/g), ([plain, quoted]) =>
    (quoted?.replaceAll('""', '"') ?? plain).toLowerCase()
  )
  return { needed: Number(needed), names }
}

/** A backup streams WAL like a standby, and so confirms commits if `*` is listed. Nothing can promote it. */
const BACKUP_NAME = "pg_basebackup"
const BACKUP_DOUBT =
  "a running pg_basebackup can confirm commits in place of a standby: wait until it ends, and list the standbys by name instead of * in synchronous_standby_names"

/** Patroni lists this name while it has no standby, so that no commit completes. No member may have it. */
const PATRONI_PLACEHOLDER = "__patroni_strict_sync_replica_placeholder__"

/** Returns the standbys that can confirm a commit. Several may have the same name. */
const candidatesOf = (names: ReadonlyArray<string>, connected: ReadonlyArray<string>): ReadonlyArray<string> => {
  const present = connected.map((name) => name.toLowerCase())
  return [
    ...present.filter((name) => names.includes(name) || names.includes("*")),
    ...names.filter((name) => name !== "*" && name !== PATRONI_PLACEHOLDER && !present.includes(name))
  ]
}

const STATEMENT = `or, if no two servers share a region, ${settingAdvice("metadata.standby.remote", true)}`

/** Returns why a standby may share the primary's region, or undefined if it does not. */
const doubtAbout = (name: string, primary: string | undefined, policy: DurabilityPolicy): string | undefined => {
  const standby = `the synchronous standby ${JSON.stringify(name)}`
  const region = regionOf(name, primary, policy)
  if (region !== undefined && region === primary) {
    return `${standby} is in the primary's region, ${primary}: list only standbys of other regions in synchronous_standby_names`
  }
  if (policy.areStandbysRemote) return undefined
  if (region === undefined) {
    return `the region of ${standby} is unknown: put the region's name into its application_name (in Patroni, its name), ${STATEMENT}`
  }
  return primary === undefined
    ? `the region of PostgreSQL's primary is unknown: set meridian.region on each server, ${STATEMENT}`
    : undefined
}

/** Returns the region that equals the name, or else the first one whose words the name contains. */
const regionOf = (name: string, primary: string | undefined, policy: DurabilityPolicy): string | undefined => {
  const regions = primary === undefined ? policy.regions : [primary, ...policy.regions]
  return (
    regions.find((region) => wordsOf(region) === wordsOf(name)) ??
    regions.find((region) => wordsOf(name).includes(wordsOf(region)))
  )
}

const wordsOf = (name: string): string => `-${name.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-")}-`
