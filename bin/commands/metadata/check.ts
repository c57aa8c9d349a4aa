/**
 * `meridian metadata check`: reports whether an agent on this machine could start with the topology's database. It
 * changes nothing in the database.
 *
 * A new, empty database passes the check if an agent would create the tables. The exit code is 2 if the database cannot
 * be used, which includes one that would not survive a region. It is 1 if its commits wait for a standby that is down.
 */
import { accessSync, constants, existsSync } from "node:fs"
import { dirname } from "node:path"
import { Effect, Result, type Scope } from "effect"
import {
  type DurabilityPolicy,
  goalDurability,
  refusalOf,
  type Replication,
  standbyDurability
} from "#backends/metadata/postgres/durability-rule.ts"
import { type InspectedSurvival, type Inspection } from "#backends/metadata/postgres/inspection.ts"
import { checkHost } from "#backends/metadata/sqlite/host.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { survivalText } from "#reports/status/overview/words.ts"
import { databaseRegions, type MetadataLocation, type PostgresEndpoint } from "#regions/topology/metadata.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { custodyIn } from "#replication/archive/key-shares.ts"
import { lacksProtection, requireProtection } from "#replication/archive/protection.ts"
import { refuseNewDatabase } from "#replication/buckets/new-database.ts"
import { invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { openBuckets } from "../../stores/buckets.ts"
import { passwordOf } from "../../stores/database-password.ts"
import { durabilityPolicyOf } from "../../stores/metadata-database.ts"
import { openLog } from "../shared/offline-log.ts"
import { print, printable, quietly, report } from "../shared/output.ts"
import { IN_MEMORY, openToRead, otherClusterText } from "./metadata.ts"

type Servers = Extract<MetadataLocation, { readonly kind: "postgres" }>
type Row = readonly [name: string, value: string]

export const check = Effect.fnUntraced(function* (config: TopologySource) {
  const topology = yield* readTopology(config)
  const { metadata } = topology
  if (metadata.kind === "postgres") return yield* checkServers(topology, metadata)
  if (metadata.kind === "memory") return yield* invalid(IN_MEMORY)
  return yield* checkFile(topology, metadata.file)
}, quietly)

const checkFile = Effect.fnUntraced(function* (topology: Topology, file: string) {
  const isNew = !existsSync(file)
  if (!isNew) yield* openToRead(topology)
  const exposure = isNew ? undefined : yield* findExposure(topology)
  if (exposure !== undefined) return yield* invalid(exposure)
  const host = checkHost(file)
  if (isNew) {
    const problem = directoryProblem(file) ?? ("refusal" in host ? host.refusal : yield* findBucketProblem(topology))
    if (problem !== undefined) return yield* invalid(`the metadata database ${file} does not exist: ${problem}`)
  }
  const verdict = isNew ? `${file} can be used: the first agent creates it` : `${file} can be used`
  const warnings = "warnings" in host ? host.warnings : []
  return yield* report({ isUsable: true, file, isNew, warnings }, () => [verdict, ...warnings, ""].join("\n"))
})

const directoryProblem = (file: string): string | undefined =>
  Result.isSuccess(Result.try(() => accessSync(`${dirname(file)}/`, constants.W_OK)))
    ? undefined
    : `${dirname(file)} is not a writable directory: create it, or correct metadata.url`

/** Agents refuse to create a new database if the buckets contain segments or the archive of an existing cluster. */
const findBucketProblem = (topology: Topology): Effect.Effect<string | undefined, never, Scope.Scope> =>
  openBuckets(topology.buckets).pipe(
    Effect.flatMap((buckets) => refuseNewDatabase(buckets, Effect.succeed(true))),
    Effect.match({
      onSuccess: () => undefined,
      onFailure: (error) => (error._tag === "MetadataError" ? causeText(error.cause) : error.message)
    })
  )

/** Returns why agents would refuse the users or ACLs in the log. A database without a readable log has none. */
const findExposure = Effect.fnUntraced(function* (topology: Topology) {
  if (!lacksProtection(topology)) return undefined
  const log = yield* Effect.option(Effect.flatMap(openToRead(topology, "report"), openLog))
  if (log._tag === "None") return undefined
  const custody = custodyIn(topology.bucketSets, () => [])
  const check = requireProtection(custody, log.value.tail.state)
  return yield* Effect.match(check, { onSuccess: () => undefined, onFailure: ({ message }) => message })
})

const checkServers = Effect.fnUntraced(function* (topology: Topology, metadata: Servers) {
  const { inspect, survey } = yield* Effect.promise(() => import("#backends/metadata/postgres/inspection.ts"))
  const checkBuckets = yield* Effect.cached(findBucketProblem(topology))
  const servers: Array<{ address: string; state: string; problem: string | undefined; found?: Inspection }> = []
  let weakness: string | undefined
  const { passwordCommand } = metadata
  const endpoints = metadata.endpoints.map((each) => ({ ...each, password: passwordOf(each, passwordCommand) }))
  const surveyed = yield* survey(endpoints)
  // If the endpoints of several regions accept writes, they are proxies, whose regions say nothing about the primary.
  const isProxied = new Set(surveyed.flatMap(({ state, region }) => (state === "primary" && region) || [])).size > 1
  for (const [index, server] of surveyed.entries()) {
    const endpoint = { ...endpoints[index]!, ...(isProxied ? { region: undefined } : {}) }
    yield* print(`${endpoint.field}: ${endpoint.user}@${server.address}/${endpoint.database}\n`)
    const { address, state } = server
    if (state !== "primary") {
      const problem = server.problem ?? `${address} is a standby (${endpoint.field}): also specify the primary server`
      servers.push({ address, state, problem })
      const standby = "a standby: agents use it after its promotion"
      yield* print(`  ${state === "standby" ? standby : `cannot be used: ${server.problem}`}\n`)
      continue
    }
    const outcome = yield* Effect.result(inspect(endpoint, databaseRegions(topology)))
    if (Result.isFailure(outcome)) {
      const problem = causeText(outcome.failure.cause)
      servers.push({ address, state, problem })
      yield* print(`  cannot be used: ${problem}\n`)
      continue
    }
    const found = outcome.success
    const problem =
      problemOf(found, { endpoint, cluster: topology.cluster, migrate: metadata.migrate }) ??
      (found.schema.version === 0 ? yield* checkBuckets : yield* findExposure(topology)) ??
      durabilityProblemOf(found, durabilityPolicyOf(topology))
    if (problem === undefined) weakness ??= weaknessOf(found)
    servers.push({ address, state, problem, found })
    yield* print(inspectionText(found, problem))
  }
  // One usable server is enough, because the others may be standbys.
  const isUsable = servers.some(({ problem }) => problem === undefined)
  const warning = weakness && `the metadata database: ${weakness}`
  const reported = yield* report({ isUsable, weakness, servers }, () => "", warning)
  if (isUsable) return reported
  // If a primary was found, its problem is the cause.
  const inspected = servers.filter(({ found }) => found !== undefined)
  const problems = new Set((inspected.length > 0 ? inspected : servers).map(({ problem }) => problem))
  return yield* invalid(Array.from(problems, (problem) => `the metadata database: ${problem}`).join("; "))
})

interface Expectation {
  readonly endpoint: Pick<PostgresEndpoint, "user">
  readonly cluster: string
  readonly migrate: Servers["migrate"]
}

/** Returns why an agent could not use this server, if there is a reason. */
export const problemOf = (found: Inspection, { endpoint, cluster, migrate }: Expectation): string | undefined => {
  const { schema, permissionsMissing, mayMigrate } = found
  if (schema.identity !== undefined && schema.identity.cluster !== cluster) {
    return otherClusterText(schema.identity.cluster, cluster)
  }
  if (schema.version < schema.versionKnown && migrate === "manual") {
    return `schema version ${schema.version} of ${schema.versionKnown}: run \`meridian metadata migrate --config FILE\` (metadata.migrate is manual)`
  }
  if (!mayMigrate) {
    return (
      `user "${endpoint.user}" cannot create tables: GRANT CREATE ON SCHEMA public TO "${endpoint.user}", ` +
      "or run `meridian metadata migrate --config FILE` as a user who can"
    )
  }
  return permissionsMissing.length === 0
    ? undefined
    : `user "${endpoint.user}" lacks permissions on ${permissionsMissing.join(", ")}: ` +
        `GRANT SELECT, INSERT, UPDATE, DELETE ON ${permissionsMissing.join(", ")} TO "${endpoint.user}"`
}

/** Returns why agents would refuse to write to the database. */
export const durabilityProblemOf = (found: Inspection, policy: DurabilityPolicy): string | undefined => {
  if (found.replication !== undefined) return refusalOf(standbyDurability(found.replication, policy), policy)
  const { actual, obstacle, isRegionGoalExpected } = found.survival!
  // The first agent configures the regions of a new database.
  if (found.schema.version === 0 && isRegionGoalExpected && obstacle === undefined) return undefined
  return refusalOf(goalDurability(actual?.goal, obstacle), policy)
}

const weaknessOf = ({ replication }: Inspection): string | undefined =>
  replication !== undefined && replication.waitsFor !== "" && replication.connected.length === 0
    ? "no commit completes, because no synchronous standby is connected: start a standby"
    : undefined

export const inspectionText = (found: Inspection, problem: string | undefined): string => {
  const rows: ReadonlyArray<Row> = [
    ["server", serverText(found)],
    ["schema", `version ${found.schema.version} of ${found.schema.versionKnown}`],
    ["cluster", found.schema.identity?.cluster ?? "none yet"],
    ...(found.survival === undefined ? [] : survivalRows(found.survival)),
    ...(found.replication === undefined ? [] : replicationRows(found.replication)),
    ["clock", `${found.clockDifferenceMs >= 0 ? "+" : ""}${found.clockDifferenceMs} ms from this machine's clock`],
    ["tail read", found.tailMs === undefined ? "not tried" : `${found.tailMs.toFixed(1)} ms`],
    ["result", problem === undefined ? usableText(found) : `cannot be used: ${problem}`]
  ]
  return rows.map(([name, value]) => `  ${name.padEnd(10)}${printable(value)}\n`).join("")
}

const usableText = (found: Inspection): string => {
  const weakness = weaknessOf(found)
  if (weakness !== undefined) return `can be used, but ${weakness}`
  const { version, versionKnown } = found.schema
  if (version >= versionKnown) return "can be used"
  return `can be used: ${version === 0 ? "the first agent creates" : "the next agent to start upgrades"} the tables`
}

const NO_STANDBY = "no synchronous standby, so a failover can lose acknowledged writes: set synchronous_standby_names"

const replicationRows = ({ waitsFor, connected }: Replication): ReadonlyArray<Row> => [
  ["standbys", connected.join(", ") || "none connected"],
  ["commits", `wait for ${waitsFor === "" ? NO_STANDBY : `a synchronous standby: ${waitsFor}`}`]
]

const survivalRows = ({ actual }: InspectedSurvival): ReadonlyArray<Row> => {
  if (actual === undefined) return [["goal", survivalText("unknown")]]
  const regions = actual.regions.map((region) => {
    if (region === actual.primaryRegion) return `${region} (primary)`
    return region === actual.secondaryRegion ? `${region} (secondary)` : region
  })
  return [
    ["regions", regions.join(", ") || "none"],
    ["goal", survivalText(actual.goal)]
  ]
}

const serverText = ({ version, isEncrypted, isPooled }: Inspection): string =>
  `${version.split(" ", 2).join(" ")}, ${isEncrypted ? "TLS" : "not encrypted"}${isPooled ? ", behind a connection pooler" : ""}`
