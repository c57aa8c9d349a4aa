/**
 * Parses and validates the topology file, which all agents share [pure]. It declares the regions, buckets, quorum and
 * database of one cluster.
 *
 * Invariant: with three failure domains, the loss of one never loses an acknowledged segment. A quorum is therefore a
 * majority of the *distinct* failure domains of a set, and no two buckets may have the same location. All problems are
 * reported together, each with its field, its value and how to fix it.
 */
import { dirname } from "node:path"
import { Result, Schema } from "effect"
import { type BucketClass, classOfAll } from "#core/config/bucket-class.ts"
import { didYouMean, type Problem, problemText, type Report, reporterOf } from "#core/config/problem.ts"
import { layeredSettings, type SettingOverride, type SettingSource } from "#core/config/setting-sources.ts"
import { type Settings } from "#core/config/settings.ts"
import { type Role, ROLES } from "#core/model/agent-profile.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { bucketsOnlyText, hasAgents, notAmong, type TopologyRegion } from "./agent-regions.ts"
import { type BucketAccess, checkedAccess } from "./bucket-access.ts"
import { bucketClassOf, type BucketLocation, parseBucketUrl, type UrlPlace, urlPlace } from "./url.ts"
import { regionLimits } from "#regions/limits.ts"
import { checkedListeners, type TopologyListener } from "./listeners.ts"
import { type ReferenceValues } from "./references.ts"
import { type TopologyDocument, isName, nameRule, parseDocument } from "./schema.ts"
import { checkedMetadata, type MetadataLocation } from "./metadata.ts"
import { checkedSecurity, type TopologySecurity } from "./security.ts"
import { placeOf } from "./store-url.ts"
import { definedFields } from "#core/model/json.ts"

export { type TopologyRegion }

/** The cluster name in the topology that `meridian playground` generates. */
export const PLAYGROUND_CLUSTER = "playground"

export interface TopologyBucket {
  readonly name: string
  readonly region: string
  /** The bucket's zone, or the region's name if the bucket belongs to no zone. */
  readonly zone: string
  readonly location: BucketLocation
  /** If this is undefined, the bucket uses the defaults of the store's SDK, without a proxy. */
  readonly access?: BucketAccess
}

type FailureDomain = "region" | "zone"

export interface TopologyBucketSet {
  readonly name: string
  readonly buckets: ReadonlyArray<string>
  /** The number of acknowledgements from distinct failure domains that make a segment durable. */
  readonly writes: number
  readonly failureDomain: FailureDomain
  /** The tiering of the set. If this is undefined, segments stay in `buckets`. */
  readonly moves?: BucketSetMoves
  /** The buckets that get no new segments, but may have older ones (regions/bucket-members.ts). */
  readonly leaving?: ReadonlyArray<string>
  /** The buckets of `leaving` whose evacuation is complete. They may be switched off, and nothing is deleted from them. */
  readonly evacuated?: ReadonlyArray<string>
}

/** The current bucket sets. A set remains the same object until it changes. */
export interface BucketSets {
  readonly get: (name: string) => TopologyBucketSet | undefined
  /** Returns the sets that may have segments. A local set appears when a topic first uses it (regions/local-sets.ts). */
  readonly values: () => Iterable<TopologyBucketSet>
}

/**
 * Tiering: segments are written to the set's buckets, which are fast and expensive, and later move to other buckets.
 */
export interface BucketSetMoves {
  /**
   * The target buckets, which are not in the set. A segment is deleted from the set's buckets only when every target
   * has it.
   */
  readonly to: ReadonlyArray<string>
  /**
   * A segment stays in the set's buckets for at least this long after its creation. Until it moves, it is read from
   * those buckets.
   */
  readonly holdMs: number
}

export interface Topology {
  readonly cluster: string
  readonly regions: ReadonlyArray<TopologyRegion>
  readonly buckets: ReadonlyArray<TopologyBucket>
  /** The bucket sets by name. `quorum` always exists. */
  readonly bucketSets: ReadonlyMap<string, TopologyBucketSet>
  readonly metadata: MetadataLocation
  /** The listeners for Kafka clients. If the list is empty, each agent's flags determine its listeners. */
  readonly listeners: ReadonlyArray<TopologyListener>
  readonly security: TopologySecurity
  /** The region that sequencers and the database's leaders prefer. */
  readonly home: string
  /** The region that sequencers and the database's leaders prefer while the home region is down. */
  readonly secondary?: string
  /** Present if the agents emulate the delays of distant regions and of buckets in a cloud (bin/agent/emulation.ts). */
  readonly emulation?: NonNullable<TopologyDocument["emulation"]>
  /** The settings, including the overrides from this process's environment and flags. */
  readonly settings: Settings
  /** The source of each setting that is set explicitly, by name. */
  readonly settingSources: ReadonlyMap<string, SettingSource>
}

export class TopologyError extends Schema.TaggedError<TopologyError>()("TopologyError", {
  fileName: Schema.String,
  problems: Schema.Array(Schema.Struct({ path: Schema.String, message: Schema.String }))
}) {
  override get message(): string {
    const lines = this.problems.flatMap((problem) => problemText(problem).split("\n"))
    return [`${this.fileName}:`, ...lines].join("\n  ")
  }
}

/**
 * Relative paths in the file are resolved against the directory of `fileName`. `references` has the values of the
 * references in the text (references.ts). `overrides` take precedence over the file's settings.
 */
export const parseTopology = (
  text: string,
  fileName: string,
  references: ReferenceValues = new Map(),
  overrides: ReadonlyArray<SettingOverride> = []
): Result.Result<Topology, TopologyError> => {
  const parsed = parseDocument(text)
  const problems = [...parsed.problems]
  if (parsed.document !== undefined) {
    const place = urlPlace(dirname(fileName), references)
    const topology = checkedTopology(parsed.document, { place, references, overrides }, problems)
    if (problems.length === 0) return Result.succeed(topology)
  }
  return Result.fail(new TopologyError({ fileName, problems }))
}

/**
 * Returns the name of a bucket's failure domain. The name of a zone is prefixed with its region, because zones of
 * different regions may have the same name.
 */
export const failureDomainOf = (
  bucket: Pick<TopologyBucket, "region" | "zone">,
  failureDomain: FailureDomain
): string => (failureDomain === "region" ? bucket.region : `${bucket.region}/${bucket.zone}`)

export const countFailureDomains = (
  buckets: ReadonlyArray<Pick<TopologyBucket, "region" | "zone">>,
  failureDomain: FailureDomain
): number => new Set(buckets.map((bucket) => failureDomainOf(bucket, failureDomain))).size

/** Returns whether these buckets include a write quorum of the set. */
export const hasQuorum = (
  set: TopologyBucketSet,
  buckets: ReadonlyArray<Pick<TopologyBucket, "name" | "region" | "zone">>
): boolean => {
  const members = buckets.filter(({ name }) => set.buckets.includes(name))
  return countFailureDomains(members, set.failureDomain) >= set.writes
}

export interface PlaceFlags {
  readonly region: string
  readonly zone?: string | undefined
  /** The default is all roles. */
  readonly roles?: ReadonlyArray<Role>
}

/** Returns the agent's region and zone from its flags, or a problem. The default zone is the region's first. */
export const agentPlace = (topology: Topology, flags: PlaceFlags): Record<"region" | "zone", string> | Problem => {
  const names = topology.regions.map((region) => region.name)
  const region = topology.regions.find((candidate) => candidate.name === flags.region)
  if (region === undefined) {
    const message = `${quoted(flags.region)} is not in the topology${didYouMean(flags.region, names)}: it has ${names.join(", ")}`
    return { path: "--region", message }
  }
  if (!hasAgents(region) && (flags.roles ?? ROLES).some((role) => role !== "background")) {
    const message = `${bucketsOnlyText(topology.regions, region.name)}. Only an agent with --roles background may run there`
    return { path: "--region", message }
  }
  const zones = zonesOf(region)
  const zone = flags.zone ?? zones[0]!
  if (!zones.includes(zone)) {
    const message = `${quoted(zone)} is not a zone of ${region.name}${didYouMean(zone, zones)}: it has ${zones.join(", ")}`
    return { path: "--zone", message }
  }
  return { region: region.name, zone }
}

const quoted = (text: string): string => JSON.stringify(text)

export const zonesOf = (region: TopologyRegion): ReadonlyArray<string> =>
  region.zones.length === 0 ? [region.name] : region.zones

interface Surroundings {
  readonly place: UrlPlace
  readonly references: ReferenceValues
  readonly overrides: ReadonlyArray<SettingOverride>
}

const checkedTopology = (
  document: TopologyDocument,
  { place, references, overrides }: Surroundings,
  problems: Array<Problem>
): Topology => {
  const regions = document.regions.map(({ name, zones = [], agents }): TopologyRegion =>
    agents === false ? { name, zones, agents } : { name, zones }
  )
  const buckets = checkedBuckets(document, place, problems)
  const report = reporterOf("", problems)
  checkRegions(regions, report)
  checkBuckets(buckets, regions, report)
  const bucketSets = checkedBucketSets(document, buckets, report)
  const stores = { buckets, bucketSets, ...checkedEmulation(document, buckets, problems) }
  const checked = {
    cluster: document.cluster,
    regions,
    ...stores,
    ...checkedMetadata(document.metadata, regions, place, problems),
    listeners: checkedListeners(document.listeners ?? [], { regions, references }, problems),
    ...layeredSettings({ written: document.settings ?? {}, overrides }, classWritten(stores), problems)
  }
  return {
    ...checked,
    security: checkedSecurity(document, { directory: place.directory, settings: checked.settings }, problems)
  }
}

export const emulatedDatabaseOf = ({ emulation }: Pick<Topology, "emulation">): "postgres" | "cockroachdb" =>
  emulation === "realistic-cockroachdb" ? "cockroachdb" : "postgres"

/**
 * The emulation slows every request down, and takes any database for a replicated one. A topology that was copied from
 * a playground must therefore not take it into production.
 */
const checkedEmulation = (
  { emulation, cluster }: TopologyDocument,
  buckets: ReadonlyArray<TopologyBucket>,
  problems: Array<Problem>
): Pick<Topology, "emulation"> => {
  if (emulation === undefined) return {}
  if (cluster !== PLAYGROUND_CLUSTER || buckets.some(({ location }) => bucketClassOf(location) !== "local")) {
    const message = `is only for \`meridian playground --realistic\`, with \`cluster: ${PLAYGROUND_CLUSTER}\` and buckets in directories: leave it out`
    problems.push({ path: "emulation", message })
  }
  return { emulation }
}

const checkRegions = (regions: ReadonlyArray<TopologyRegion>, report: Report): void => {
  if (regions.length === 0) report("regions", "is empty: add at least one region")
  else if (!regions.some(hasAgents)) report("regions", "all have `agents: false`: leave it out where agents run")
  checkUnique(namesOf(regions), (index) => `regions[${index}].name`, report)
  for (const [index, region] of regions.entries()) {
    checkUnique(region.zones, (zone) => `regions[${index}].zones[${zone}]`, report)
  }
}

const namesOf = (items: ReadonlyArray<{ readonly name: string }>): ReadonlyArray<string> =>
  items.map(({ name }) => name)

const checkedBuckets = (
  document: TopologyDocument,
  place: UrlPlace,
  problems: Array<Problem>
): ReadonlyArray<TopologyBucket> =>
  document.buckets.map((bucket, index) => {
    const path = `buckets[${index}]`
    const location = place.read(bucket.url, parseBucketUrl)
    const { name, region, zone = region } = bucket
    if (typeof location === "string") {
      problems.push({ path: `${path}.url`, message: location })
      return { name, region, zone, location: { kind: "memory" } }
    }
    const access = checkedAccess(bucket, { location, path, directory: place.directory }, problems)
    return { name, region, zone, location, ...(access === undefined ? {} : { access }) }
  })

const checkBuckets = (
  buckets: ReadonlyArray<TopologyBucket>,
  regions: ReadonlyArray<TopologyRegion>,
  report: Report
): void => {
  if (buckets.length === 0) report("buckets", "is empty: add at least one bucket")
  checkUnique(namesOf(buckets), (index) => `buckets[${index}].name`, report)
  const places = new Map<string, number>()
  for (const [index, bucket] of buckets.entries()) {
    const region = regions.find((candidate) => candidate.name === bucket.region)
    if (region === undefined) report(`buckets[${index}].region`, notAmong("regions", bucket.region, namesOf(regions)))
    else if (bucket.zone !== region.name && !region.zones.includes(bucket.zone)) {
      const fault = `${quoted(bucket.zone)} is not a zone of ${region.name}${didYouMean(bucket.zone, region.zones)}`
      report(`buckets[${index}].zone`, `${fault}: add it to the region's zones or leave it out for a regional bucket`)
    }
    const place = placeOfBucket(bucket.location)
    if (place === undefined) continue
    const first = places.getOrInsert(place.name, index)
    if (first === index) continue
    const fault = `is the same ${place.what} as buckets[${first}].url: two copies in one place are lost together`
    report(`buckets[${index}].url`, `${fault}; give it a ${place.what} of its own`)
  }
}

/** Returns a key for detecting duplicate locations, or undefined if the location cannot have a duplicate. */
export const placeOfBucket = (
  location: BucketLocation
): { readonly name: string; readonly what: string } | undefined => {
  if (location.kind === "memory") return undefined
  if (location.kind === "file") return { name: `file ${location.directory}`, what: "directory" }
  return { name: placeOf(location), what: location.kind === "azure" ? "container" : "bucket" }
}

const checkedBucketSets = (
  document: TopologyDocument,
  buckets: ReadonlyArray<TopologyBucket>,
  report: Report
): ReadonlyMap<string, TopologyBucketSet> => {
  const declared = { [QUORUM_SET]: {}, ...document.bucketSets } as NonNullable<TopologyDocument["bucketSets"]>
  const sets = new Map<string, TopologyBucketSet>()
  const known = namesOf(buckets)
  for (const [name, declaration] of Object.entries(declared)) {
    const path = `bucketSets.${name}`
    if (!isName(name)) report(path, `${quoted(name)} cannot be a name: write ${nameRule}`)
    const { movesTo = [], failureDomain = "region" } = declaration
    const names = declaration.buckets ?? [...new Set(known)].filter((each) => !movesTo.includes(each))
    checkBucketList(names, known, `${path}.buckets`, report)
    const members = names.flatMap((each) => buckets.find((bucket) => bucket.name === each) ?? [])
    const domains = countFailureDomains(members, failureDomain)
    const majority = Math.floor(domains / 2) + 1
    const writes = declaration.writes ?? majority
    if (declaration.buckets?.length === 0) {
      report(`${path}.buckets`, "is empty: name at least one bucket, or leave it out for all")
    } else if (names.length > 0 && members.length === names.length && (writes < majority || writes > domains)) {
      const fault = `${writes} is not a majority of the set's ${domains} distinct failure domains (${failureDomain}s)`
      const range = majority === domains ? majority : `${majority} to ${domains}`
      report(`${path}.writes`, `${fault}: write ${range}, or leave it out`)
    }
    const moves = checkedMoves(declaration, { names, known, path }, report)
    sets.set(name, { name, buckets: names, writes, failureDomain, ...definedFields({ moves }) })
  }
  return sets
}

const checkedMoves = (
  { movesTo, holdSeconds }: NonNullable<TopologyDocument["bucketSets"]>[string],
  set: { readonly names: ReadonlyArray<string>; readonly known: ReadonlyArray<string>; readonly path: string },
  report: Report
): BucketSetMoves | undefined => {
  const [path, holdPath] = [`${set.path}.movesTo`, `${set.path}.holdSeconds`]
  const [leastSeconds, mostSeconds] = [limits.zoneHoldMsMin / 1_000, regionLimits.zoneHoldMsMax / 1_000]
  if (holdSeconds !== undefined && (holdSeconds < leastSeconds || holdSeconds > mostSeconds)) {
    const range = `${leastSeconds} to ${mostSeconds} (default ${regionLimits.zoneHoldMs / 1_000})`
    const why = "a segment can move only when no other segment of the same age can still be committed"
    report(holdPath, `${holdSeconds} is out of range: write ${range}; ${why}`)
  }
  if (movesTo === undefined) {
    if (holdSeconds !== undefined) report(holdPath, "has no effect without movesTo: add it, or leave this out")
    return undefined
  }
  if (movesTo.length === 0) report(path, "is empty: name at least one bucket, or leave it out: then segments stay")
  checkBucketList(movesTo, set.known, path, report)
  for (const [index, name] of movesTo.entries()) {
    if (!set.names.includes(name)) continue
    const fault = `${quoted(name)} is among the set's buckets too`
    report(`${path}[${index}]`, `${fault}: segments must move to buckets outside the set`)
  }
  return { to: movesTo, holdMs: holdSeconds === undefined ? regionLimits.zoneHoldMs : holdSeconds * 1_000 }
}

/** Checks that the list at `path` has only `known` buckets, each once. */
const checkBucketList = (names: ReadonlyArray<string>, known: ReadonlyArray<string>, path: string, report: Report) => {
  checkUnique(names, (index) => `${path}[${index}]`, report)
  for (const [index, name] of names.entries()) {
    if (!known.includes(name)) report(`${path}[${index}]`, notAmong("buckets", name, known))
  }
}

/** Returns the class of the buckets that segments are written to. The defaults of the flush settings depend on it. */
export const classWritten = (topology: Pick<Topology, "buckets" | "bucketSets" | "emulation">): BucketClass => {
  if (topology.emulation !== undefined) return "regional"
  const written = topology.buckets.filter(({ name }) => topology.bucketSets.get(QUORUM_SET)!.buckets.includes(name))
  return classOfAll(written.map(({ location }) => bucketClassOf(location)))
}

const checkUnique = (names: ReadonlyArray<string>, pathOf: (index: number) => string, report: Report): void => {
  for (const [index, name] of names.entries()) {
    const first = names.indexOf(name)
    if (first < index) report(pathOf(index), `${quoted(name)} is already used (${pathOf(first)}): names must differ`)
  }
}
