/**
 * The layout of a deployment: its regions, machines, buckets and database [pure]. It has no secrets. `meridian init`
 * saves it, and the flags of a later run are changes to it.
 */
import { Schema } from "effect"
import { DEFAULT_KAFKA_PORT } from "#core/model/host.ts"
import { guestPortOffset } from "#regions/topology/listeners.ts"
import { TARGET_NAMES, type TargetName } from "./target-names.ts"

export const DATABASE_NODES = 3

const Machine = Schema.Struct({ region: Schema.String, address: Schema.String })
export type Machine = typeof Machine.Type

export const Layout = Schema.Struct({
  /** A random id, with which a machine recognizes the files of another deployment. */
  id: Schema.String,
  cluster: Schema.String,
  target: Schema.Literals(TARGET_NAMES),
  /** The first region with a machine is the home region. */
  regions: Schema.Array(
    Schema.Struct({
      name: Schema.String,
      bucket: Schema.String,
      /** The bucket's `credentials` in the topology, which refer to secrets. */
      credentials: Schema.optionalKey(Schema.Record(Schema.String, Schema.String)),
      guestPort: Schema.Int
    })
  ),
  /** The commit log may still refer to these buckets by their regions' names. */
  removedRegions: Schema.Array(Schema.Struct({ name: Schema.String, bucket: Schema.String })),
  machines: Schema.Array(Machine),
  /** The URL of an existing database, which refers to secrets. Without it, the database runs on `databaseMachines`. */
  databaseUrl: Schema.optional(Schema.String),
  /** The first of these machines creates the database. */
  databaseMachines: Schema.Array(Machine),
  /** The major version of PostgreSQL on `databaseMachines`. `withPostgresVersion` (database.ts) sets the default. */
  postgresVersion: Schema.optional(Schema.Int),
  /** The image for the targets that run containers, if the user has chosen one. */
  image: Schema.optional(Schema.String)
})
export type Layout = typeof Layout.Type

export interface LayoutChanges {
  readonly cluster?: string | undefined
  readonly machines: ReadonlyArray<Machine>
  readonly buckets: ReadonlyArray<{ readonly region: string; readonly url: string }>
  readonly databaseUrl?: string | undefined
  readonly postgresVersion?: number | undefined
  readonly image?: string | undefined
  /** Addresses of machines, and names of regions. */
  readonly removed: ReadonlyArray<string>
}

export const emptyLayout = (id: string, target: TargetName, cluster = "meridian"): Layout => ({
  id,
  cluster,
  target,
  regions: [],
  removedRegions: [],
  machines: [],
  databaseMachines: []
})

/** Applying the same changes again has no effect. The result is valid only if `layoutProblems` finds nothing. */
export const changeLayout = (layout: Layout, changes: LayoutChanges): Layout => {
  const isKept = (...names: ReadonlyArray<string>): boolean => !names.some((name) => changes.removed.includes(name))
  const regions = layout.regions.filter(({ name }) => isKept(name))
  for (const { region: name, url: bucket } of changes.buckets) {
    if (regions.some((each) => each.name === name && each.bucket === bucket)) continue
    // The port is that of an automatic guest listener, unless the name of another region leads to the same one.
    let guestPort = DEFAULT_KAFKA_PORT + guestPortOffset(name)
    while (regions.some((each) => each.guestPort === guestPort)) guestPort++
    regions.push({ name, bucket, guestPort })
  }
  const kept = layout.machines.filter(({ region, address }) => isKept(region, address))
  const machines = [...kept, ...changes.machines.filter((machine) => !includesMachine(kept, machine))]
  const databaseUrl = changes.databaseUrl ?? layout.databaseUrl
  const candidates = [
    ...layout.databaseMachines.filter((machine) => includesMachine(machines, machine)),
    ...regions.flatMap(({ name }) => machines.filter(({ region }) => region === name))
  ]
  const oneInEachRegion = [...Map.groupBy(candidates, ({ region }) => region).values()].map(([first]) => first!)
  return {
    ...layout,
    regions,
    removedRegions: [...layout.removedRegions, ...layout.regions.filter(({ name }) => !isKept(name))],
    machines,
    databaseUrl,
    databaseMachines: databaseUrl === undefined ? oneInEachRegion.slice(0, DATABASE_NODES) : [],
    postgresVersion: changes.postgresVersion ?? layout.postgresVersion,
    image: changes.image ?? layout.image
  }
}

export const includesMachine = (machines: ReadonlyArray<Machine>, { region, address }: Machine): boolean =>
  machines.some((each) => each.region === region && each.address === address)

/** Returns the regions that have a machine, starting with the home region. */
export const agentRegionsOf = ({ regions, machines }: Layout): Layout["regions"] =>
  regions.filter(({ name }) => machines.some(({ region }) => region === name))

/** Returns where clients reach a machine's agent. On one machine, the agents share its loopback address. */
export const clientAddressOf = (layout: Layout, machine: Machine): { host: string; portOffset: number } =>
  layout.target === "compose-local"
    ? { host: "127.0.0.1", portOffset: layout.machines.indexOf(machine) }
    : { host: machine.address, portOffset: 0 }
