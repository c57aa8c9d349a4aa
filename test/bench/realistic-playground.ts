/** Starts `meridian playground --realistic`, and names its regions as the other benchmarks with distances do. */
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { createTopic, startPlayground } from "../system/harness.ts"
import { type DistantRegions } from "../system/regions/distant-regions.ts"

/** What a playground has in common with regions in network namespaces. */
export type Regions = Pick<DistantRegions, "agents" | "bootstrap" | "createTopic" | "query" | "stop">

/** Each of `settings` has the form `NAME=VALUE`. */
export async function startRealisticPlayground(dir: string, settings: readonly string[] = []): Promise<Regions> {
  const flags = ["--realistic", ...settings.flatMap((setting) => ["--setting", setting])]
  const { agents, bootstrap, bootstrapOfAll, stop } = await startPlayground(dir, { flags })
  return {
    agents: { home: agents[0]!, west: agents[1]!, eu: agents[2]! },
    bootstrap: { home: bootstrap[0]!, west: bootstrap[1]!, eu: bootstrap[2]! },
    createTopic: (topic, partitions, configs) => createTopic(bootstrapOfAll, topic, partitions, 1, configs),
    query: async (statement) => {
      using database = new DatabaseSync(join(dir, "metadata.db"), { readOnly: true })
      return database.prepare(statement).all()
    },
    stop
  }
}
