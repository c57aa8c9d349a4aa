/** Goal: ports, names and topology of a playground are as documented. Method: pure functions, no processes. */
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { parseTopology } from "#regions/topology/topology.ts"
import { PLAYGROUND_REGIONS, planAgents, topologyText } from "../../../../../bin/commands/playground/plan.ts"

const { regions } = Result.getOrThrow(parseTopology(topologyText(), "/data/topology.yaml"))

const plan = (options: {
  portBase?: number
  httpPortBase?: number
  agentsPerRegion?: number
  groups?: Array<string>
}) => planAgents({ portBase: 9092, httpPortBase: 8080, agentsPerRegion: 1, groups: [], ...options }, regions)

describe("--group", () => {
  it("adds one agent to each region, after the production agents", () => {
    const agents = plan({ agentsPerRegion: 2, groups: ["analytics:read-only", "etl"] })
    assert.lengthOf(agents, 12)
    assert.deepStrictEqual(
      agents.slice(5, 8).map(({ name, kafkaPort, agentGroup }) => [name, kafkaPort, agentGroup]),
      [
        ["us-west-2-2", 9193, undefined],
        ["us-west-2-analytics", 9194, { name: "analytics", isReadOnly: true }],
        ["us-west-2-etl", 9195, { name: "etl", isReadOnly: false }]
      ]
    )
  })

  it("is refused with a misspelt suffix, a repeated name or too many agents", () => {
    assert.include(plan({ groups: ["etl:readonly"] }), '--group: "etl:readonly" is not a valid name')
    assert.include(plan({ groups: ["etl:readonly"] }), "The only suffix is :read-only")
    assert.strictEqual(plan({ groups: ["etl", "etl:read-only"] }), "--group: etl is given twice")
    assert.include(plan({ groups: ["etl"], agentsPerRegion: 16 }), "lower --agents-per-region")
  })
})

describe("ports", () => {
  it("beyond 65535 are refused with the highest base that works", () => {
    assert.include(plan({ portBase: 65_286 }) as string, "at most 65285")
    assert.isArray(plan({ portBase: 65_285 }))
    assert.include(plan({ httpPortBase: 65_335, agentsPerRegion: 2 }) as string, "--http-port-base")
  })

  it("used for both the agents themselves and HTTP are refused", () => {
    const refusal = plan({ portBase: 9000, httpPortBase: 9048, agentsPerRegion: 3 }) as string
    assert.include(refusal, "port 9050")
    assert.include(refusal, "--http-port-base")
    assert.isArray(plan({ portBase: 9000, httpPortBase: 9048, agentsPerRegion: 2 }))
  })

  it("used for both Kafka and HTTP are refused", () => {
    assert.include(plan({ portBase: 9000, httpPortBase: 8900 }) as string, "port 9000")
    assert.include(plan({ portBase: 9000, httpPortBase: 9002, agentsPerRegion: 3 }) as string, "port 9002")
    assert.isArray(plan({ portBase: 9000, httpPortBase: 9002, agentsPerRegion: 2 }))
  })

  it("are one hundred apart per region and one per agent", () => {
    const agents = plan({ agentsPerRegion: 2 })
    assert.isArray(agents)
    assert.deepStrictEqual(
      (agents as Exclude<typeof agents, string>).map(({ name, region, kafkaPort, peerPort, httpPort }) => {
        return [name, region, kafkaPort, peerPort, httpPort]
      }),
      [
        ["us-east-1-1", "us-east-1", 9092, 9142, 8080],
        ["us-east-1-2", "us-east-1", 9093, 9143, 8081],
        ["us-west-2-1", "us-west-2", 9192, 9242, 8180],
        ["us-west-2-2", "us-west-2", 9193, 9243, 8181],
        ["eu-west-1-1", "eu-west-1", 9292, 9342, 8280],
        ["eu-west-1-2", "eu-west-1", 9293, 9343, 8281]
      ]
    )
  })
})

describe("agents", () => {
  it("are in the regions and zones of an edited topology", () => {
    const options = { portBase: 9092, httpPortBase: 8080, agentsPerRegion: 3, groups: [] }
    const edited = [
      { name: "home", zones: ["a", "b"] },
      { name: "away", zones: [] }
    ]
    const agents = planAgents(options, edited) as Exclude<ReturnType<typeof planAgents>, string>
    assert.deepStrictEqual(
      agents.map(({ name, zone, kafkaPort }) => [name, zone, kafkaPort]),
      [
        ["home-1", "a", 9092],
        ["home-2", "b", 9093],
        ["home-3", "a", 9094],
        ["away-1", "away", 9192],
        ["away-2", "away", 9193],
        ["away-3", "away", 9194]
      ]
    )
  })
})

describe("topology file", () => {
  it("is sound, keeps its data beside itself, and every agent has its place in it", () => {
    const topology = Result.getOrThrow(parseTopology(topologyText(), "/data/topology.yaml"))
    assert.deepStrictEqual(
      topology.buckets.map(({ location }) => location),
      PLAYGROUND_REGIONS.map((region) => ({
        kind: "file" as const,
        directory: `/data/buckets/${region}`,
        fsync: false
      }))
    )
    assert.deepStrictEqual(topology.metadata, { kind: "sqlite", file: "/data/metadata.db", fsync: false })
    assert.strictEqual(topology.bucketSets.get("quorum")!.writes, 2)
    for (const { region, zone } of plan({ agentsPerRegion: 5 }) as Exclude<ReturnType<typeof plan>, string>) {
      assert.include(topology.regions.find(({ name }) => name === region)!.zones, zone)
    }
  })
})
