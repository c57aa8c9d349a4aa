/**
 * Starts a cluster on object stores: three agent processes with the test's own topology, and a SQLite file for the
 * metadata. The playground cannot do this, because it always has three regions and uses directories as buckets.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { stop } from "../../peers/child-process.ts"
import { type Agent, agentAt, allReady, describeAgent } from "../cluster-agent.ts"
import { build, bundle, type ClientCluster, createTopic, freePorts } from "../harness.ts"
import { type StoreServer } from "./store-servers.ts"
import { type Context } from "../system-test.ts"
import { startAgentProcess } from "../../support/agent-process.ts"

export interface StorePlace {
  readonly name: string
  readonly region: string
  readonly zone?: string
  readonly server: Pick<StoreServer, "url" | "env">
}

export interface StoreCluster extends ClientCluster {
  /** The topology file. */
  readonly config: string
  /** The environment variables with the credentials that commands need for the buckets. */
  readonly env: Readonly<Record<string, string>>
  /** One agent for each entry of `places`, in the same order. Each runs in the region and zone of its bucket. */
  readonly agents: readonly Agent[]
  /** Counts the rows of the `missing_copies` table, which list the copies that are still to be made. */
  readonly missingCopies: () => number
  /**
   * Returns a function that reads what all agents have logged since this call. Each line starts with its agent's name.
   */
  readonly logFromNow: () => () => string
}

const host = "127.0.0.1"
const portStride = 100
const peerPortOffset = 50
/** Clears inherited AWS settings, so that an agent finds only the test's credentials. */
const foreign = { AWS_PROFILE: "", AWS_SESSION_TOKEN: "", AWS_REGION: "", AWS_EC2_METADATA_DISABLED: "true" }

export async function startStoreCluster(
  context: Context,
  places: readonly StorePlace[],
  settings: Readonly<Record<string, number>>
): Promise<StoreCluster> {
  const dir = join(context.dir, "agents")
  mkdirSync(dir)
  const config = join(dir, "topology.yaml")
  writeFileSync(config, JSON.stringify(topologyOf(places, settings), undefined, 2))
  await build()
  const [port, httpPort] = [await freePorts(), await freePorts()]
  const env = { ...foreign, ...Object.assign({}, ...places.map(({ server }) => server.env)) }
  const names = places.map(({ name }) => `${name}-1`)
  const logOf = (name: string): string => join(dir, `${name}.log`)
  const agents = places.map(({ region, zone }, index) => {
    const name = names[index] ?? ""
    const kafkaPort = port + portStride * index
    const ports = { port: kafkaPort, peerPort: kafkaPort + peerPortOffset, httpPort: httpPort + index }
    const flags = { config, region, zone: zone ?? region, name, host, ...ports, logFormat: "pretty" } as const
    const running = startAgentProcess(bundle, flags, { logFile: logOf(name), env })
    context.onEnd(async () => await stop(running))
    const pid = (): number => {
      if (!running.isRunning()) throw new Error(`${name} has ended, see ${logOf(name)}`)
      return running.pid
    }
    return agentAt({ name, region: index, httpPort: httpPort + index, pid })
  })
  context.onFailure(async () => await Promise.all(agents.map(describeAgent)))
  await allReady(agents)
  const bootstrap = agents.map((_, index) => `${host}:${port + portStride * index}`)
  return {
    config,
    env,
    agents,
    bootstrap,
    bootstrapOfAll: bootstrap.join(","),
    createTopic: async (topic, partitions) => await createTopic(bootstrap.join(","), topic, partitions, 1),
    missingCopies: () => {
      const database = new DatabaseSync(join(dir, "metadata.db"), { readOnly: true })
      try {
        return Number(database.prepare("SELECT count(*) AS rows FROM missing_copies").get()?.["rows"])
      } finally {
        database.close()
      }
    },
    logFromNow: () => {
      const linesOf = (name: string): string[] => readFileSync(logOf(name), "utf8").trimEnd().split("\n")
      const before = new Map(names.map((name) => [name, linesOf(name).length]))
      return () => {
        const lines = names.flatMap((name) =>
          linesOf(name)
            .slice(before.get(name))
            .map((line) => `${name} | ${line}`)
        )
        return lines.join("\n")
      }
    }
  }
}

/**
 * The write quorum is two of three buckets. The failure domain is the zone if the places have zones, or else the
 * region.
 */
function topologyOf(places: readonly StorePlace[], settings: Readonly<Record<string, number>>): object {
  const regions = Map.groupBy(places, ({ region }) => region)
  const failureDomain = places.some(({ zone }) => zone !== undefined) ? "zone" : "region"
  return {
    cluster: "stores",
    regions: [...regions].map(([name, of]) => ({ name, zones: of.map(({ zone }) => zone ?? name) })),
    buckets: places.map(({ name, region, zone, server }) => ({
      name,
      region,
      ...(zone === undefined ? {} : { zone }),
      url: server.url
    })),
    bucketSets: { quorum: { buckets: places.map(({ name }) => name), writes: 2, failureDomain } },
    metadata: { url: "sqlite:metadata.db?fsync=false" },
    settings
  }
}
