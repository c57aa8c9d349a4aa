/**
 * Validates the topology's `metadata` section [pure]: the database's location or its endpoints in several regions, and
 * the home region.
 *
 * All endpoints lead to the same database. An agent tries the endpoints of its own region first.
 */
import { type Problem, type Report, reporterOf } from "#core/config/problem.ts"
import { agentRegionFault, agentRegions, hasAgents, type NamedRegion, notAmong } from "./agent-regions.ts"
import { isPostgresUrl, parsePostgresUrl, type PostgresLocation } from "./postgres-url.ts"
import { type TopologyDocument } from "./schema.ts"
import { parseMetadataUrl, type UrlPlace, type WrittenUrl } from "./url.ts"
import { definedFields } from "#core/model/json.ts"

/** One address of the database server. */
export interface PostgresEndpoint extends PostgresLocation {
  /** The field of the file that declares the endpoint, such as `metadata.url`. */
  readonly field: string
  /** Undefined if the file gives no region. */
  readonly region: string | undefined
  /**
   * The unresolved URL, if it contains references. The values of the references may change before the next connection.
   */
  readonly written: WrittenUrl | undefined
}

export type MetadataLocation =
  | { readonly kind: "sqlite"; readonly file: string; readonly fsync: boolean }
  | {
      readonly kind: "postgres"
      /** At least one endpoint, in the order of the file. */
      readonly endpoints: ReadonlyArray<PostgresEndpoint>
      /** Whether agents may create and alter tables. */
      readonly migrate: "auto" | "manual"
      /** The database's names for the regions, if they differ from the topology's. */
      readonly regionNames: ReadonlyMap<string, string>
      /** A program and its arguments. The program prints the password to use if a URL contains no password. */
      readonly passwordCommand: ReadonlyArray<string> | undefined
    }
  | { readonly kind: "memory" }

type Declaration = TopologyDocument["metadata"]

/** Returns the endpoints in the order in which an agent of the region tries them. */
export const endpointsFor = (
  endpoints: ReadonlyArray<PostgresEndpoint>,
  region: string
): ReadonlyArray<PostgresEndpoint> => [
  ...endpoints.filter((endpoint) => endpoint.region === region),
  ...endpoints.filter((endpoint) => endpoint.region !== region)
]

/** The database's name for a region of the topology. */
export const databaseNameOf = (metadata: MetadataLocation, region: string): string =>
  (metadata.kind === "postgres" ? metadata.regionNames.get(region) : undefined) ?? region

/**
 * Returns the regions of the database, under the names that the database uses. A region that has buckets but no agents
 * is included only if the `metadata` section mentions it.
 */
export const databaseRegions = (topology: {
  readonly metadata: MetadataLocation
  readonly regions: ReadonlyArray<NamedRegion>
  readonly home: string
  readonly secondary?: string
}): { readonly regions: ReadonlyArray<string>; readonly home: string; readonly secondary?: string } => {
  const { metadata, regions, home, secondary = home } = topology
  const nameOf = (name: string): string => databaseNameOf(metadata, name)
  const isNamed = (name: string): boolean =>
    metadata.kind === "postgres" &&
    (metadata.regionNames.has(name) || metadata.endpoints.some(({ region }) => region === name))
  const placed = regions.filter((region) => hasAgents(region) || isNamed(region.name))
  // Several regions of the topology may map to one region of the database.
  return {
    regions: [...new Set(placed.map(({ name }) => nameOf(name)))],
    home: nameOf(home),
    ...(nameOf(secondary) === nameOf(home) ? {} : { secondary: nameOf(secondary) })
  }
}

/** What the checks of the `metadata` section share. */
interface Section {
  readonly declaration: Declaration
  readonly regions: ReadonlyArray<string>
  readonly place: UrlPlace
  readonly report: Report
}

export const checkedMetadata = (
  declaration: Declaration,
  regions: ReadonlyArray<NamedRegion>,
  place: UrlPlace,
  problems: Array<Problem>
): { readonly metadata: MetadataLocation; readonly home: string; readonly secondary?: string } => {
  const report = reporterOf("metadata.", problems)
  const { home = agentRegions(regions)[0] ?? "", secondary } = declaration
  if (declaration.home !== undefined) report("home", agentRegionFault(regions, home))
  if (secondary === home) {
    report(
      "secondary",
      `${JSON.stringify(home)} is the home region: name another region with agents, or remove the field`
    )
  } else if (secondary !== undefined) report("secondary", agentRegionFault(regions, secondary))
  const metadata = locationOf({ declaration, regions: regions.map(({ name }) => name), place, report })
  return { metadata, home, ...definedFields({ secondary }) }
}

const locationOf = (section: Section): MetadataLocation => {
  const { declaration, place, report } = section
  const { url, migrate = "auto", passwordCommand } = declaration
  const endpoints = listedEndpoints(section)
  const server = { kind: "postgres", endpoints, migrate, regionNames: regionNames(section), passwordCommand } as const
  if (passwordCommand?.[0] === "" || passwordCommand?.length === 0) {
    report("passwordCommand", 'names no program: write for example ["cat", "/run/secret"]')
  }
  if (url === undefined) {
    if (declaration.endpoints !== undefined) return server
    report("url", 'is missing: add `url: "sqlite:///absolute/file.db"`')
    return { kind: "memory" }
  }
  const location = place.read(url, parseMetadataUrl)
  if (typeof location === "string") {
    report("url", location)
    return { kind: "memory" }
  }
  if (location.kind === "postgres") {
    const own = location.servers
      .filter((named) => !endpoints.some(({ host, port }) => host === named.host && port === named.port))
      .map((named) => ({ ...named, field: "metadata.url", region: undefined, written: place.written(url) }))
    return { ...server, endpoints: [...endpoints, ...own] }
  }
  for (const field of ["endpoints", "regions", "passwordCommand", "migrate"] as const) {
    if (declaration[field] === undefined) continue
    report(field, "is for database servers, and metadata.url names none: leave it out, or write a postgres:// URL")
  }
  return location
}

const regionNames = ({ declaration, regions, report }: Section): ReadonlyMap<string, string> => {
  const names = new Map(Object.entries(declaration.regions ?? {}))
  for (const [region, name] of names) {
    if (!regions.includes(region)) report(`regions.${region}`, notAmong("regions", region, regions))
    if (name === "") report(`regions.${region}`, "is empty: write what the database calls this region")
  }
  return names
}

const listedEndpoints = ({ declaration, regions, place, report }: Section): ReadonlyArray<PostgresEndpoint> => {
  if (declaration.endpoints?.length === 0) report("endpoints", "is empty: add at least one endpoint, or leave it out")
  const addresses = new Map<string, number>()
  return (declaration.endpoints ?? []).flatMap(({ region, url }, index) => {
    if (!regions.includes(region)) report(`endpoints[${index}].region`, notAmong("regions", region, regions))
    const field = `endpoints[${index}].url`
    const locations = place.read(url, (filled, directory) =>
      isPostgresUrl(filled)
        ? parsePostgresUrl(filled, directory)
        : "is not the URL of a database server: write postgres://USER:PASSWORD@HOST:5432/DATABASE"
    )
    if (typeof locations === "string") {
      report(field, locations)
      return []
    }
    return locations.map((location) => {
      const address = `${location.host}:${location.port}`
      const earlier = addresses.get(address)
      if (earlier !== undefined) {
        report(field, `leads to ${address}, as metadata.endpoints[${earlier}].url does: name each server once`)
      }
      addresses.set(address, index)
      return { ...location, field: `metadata.${field}`, region, written: place.written(url) }
    })
  })
}
