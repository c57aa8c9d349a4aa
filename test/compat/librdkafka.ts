/**
 * Scenarios for librdkafka, through confluent-kafka: the newest release on PyPI, and Debian's 2.0, which uses old API
 * versions.
 *
 * The scenarios are Python functions in librdkafka.py. A function's name is its scenario's name, with underscores for
 * spaces and punctuation.
 */
import { fileURLToPath } from "node:url"
import { run } from "../peers/child-process.ts"
import { systemPython } from "../peers/confluent-kafka/confluent-kafka.ts"
import { installNewestConfluent } from "../peers/confluent-kafka/newest.ts"
import { type Place, type Scenario } from "./scenario.ts"

const program = fileURLToPath(new URL("librdkafka.py", import.meta.url))
const deadlineMs = 200_000
const regions = 3

const classic = [
  "a group shares partitions and goes on where it stopped",
  "cooperative members keep what they had when another joins",
  "a static member comes back without a rebalance",
  "a subscription by pattern",
  "offsets by time, seek, and commits with metadata"
]
const newest = [
  "a group of the new protocol shares partitions",
  "a subscription by pattern in the new protocol",
  "classic and new members in one group",
  "the admin client sees and changes topics, configs, groups and offsets"
]
/** The scenarios that `npm run test:system` also runs. The others add little coverage. */
const brief = new Set([classic[0], classic[1], classic[2], classic[3], newest[0], newest[3]])

function scenario(client: "librdkafka" | "librdkafka-2.0", name: string): Scenario {
  const isNewest = client === "librdkafka"
  return {
    client,
    name,
    needs: [isNewest ? "newest-confluent-kafka" : "confluent-kafka"],
    ...(isNewest && brief.has(name) ? { isBrief: true as const } : {}),
    run: async (place: Place) => {
      const addresses = Array.from({ length: regions }, (_, region) => place.bootstrap(region))
      const args = [program, name.replaceAll(/\W+/g, "_"), place.named("py"), ...addresses]
      const env = isNewest ? { PYTHONPATH: await installNewestConfluent() } : {}
      await run(isNewest ? "python3" : systemPython, args, { deadlineMs, env })
    }
  }
}

export const librdkafkaScenarios: readonly Scenario[] = [
  ...classic.map((name) => scenario("librdkafka-2.0", name)),
  ...[...classic, ...newest].map((name) => scenario("librdkafka", name))
]
