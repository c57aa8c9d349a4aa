/**
 * Goal: a region with `agents: false` counts in the quorum, and nowhere that needs an agent.
 * Method: three regions with agents and two without, changed in the place that a case is about.
 */
import { assert, describe, it } from "vitest"
import { agentPlace } from "#regions/topology/topology.ts"
import { databaseRegions } from "#regions/topology/metadata.ts"
import { problemsOf, RIGHT, topologyOf, withChange } from "../topology-document.ts"

const SERVED = RIGHT.regions.map(({ name }) => name)
const BUCKETS_ONLY = `"google" has buckets only (\`agents: false\`): agents run in ${SERVED.join(", ")}`

const ofFive = (change: (document: any) => void = () => {}): string =>
  withChange((document) => {
    document.regions.unshift({ name: "google", agents: false }, { name: "azure", agents: false })
    document.buckets.push(
      { name: "google", region: "google", url: "gs://orders" },
      { name: "azure", region: "azure", url: "az://orders/segments" }
    )
    change(document)
  })

describe("a region with buckets only", () => {
  it("counts in the quorum, and is not home for being the first", () => {
    const { bucketSets, home } = topologyOf(ofFive())
    assert.deepStrictEqual([bucketSets.get("quorum")!.writes, home], [3, "us-east-1"])
  })

  it("accepts an agent only if background is its only role", () => {
    const placeOf = (...roles) => agentPlace(topologyOf(ofFive()), { region: "google", roles })
    assert.deepStrictEqual(placeOf("background"), { region: "google", zone: "google" })
    assert.deepInclude(placeOf("background", "mirror"), { path: "--region" })
  })

  it("is refused for an agent, as home and for guests", () => {
    assert.deepStrictEqual(agentPlace(topologyOf(ofFive()), { region: "google" }), {
      path: "--region",
      message: `${BUCKETS_ONLY}. Only an agent with --roles background may run there`
    })
    const text = ofFive((document) => {
      document.metadata.home = "google"
      document.listeners = [{ name: "guests", port: 9192, guests: "google" }]
    })
    assert.sameMembers(
      [...problemsOf(text)],
      [`metadata.home: ${BUCKETS_ONLY}`, `listeners[0].guests: ${BUCKETS_ONLY}`]
    )
  })

  it("cannot be all of them, and takes only true or false", () => {
    const all = ofFive(({ regions }) => regions.forEach((region: any) => (region.agents = false)))
    assert.deepStrictEqual(problemsOf(all), ["regions: all have `agents: false`: leave it out where agents run"])
    assert.deepStrictEqual(problemsOf(ofFive(({ regions }) => (regions[0].agents = 0))), [
      "regions[0].agents: 0 is not allowed here: write false for a region with buckets only, or true"
    ])
  })

  it("is a region of the database only where the topology names it as one", () => {
    const regionsWith = (more: object) =>
      databaseRegions(topologyOf(ofFive((document) => (document.metadata = { url: "postgres://m@a/m", ...more }))))
        .regions
    assert.deepStrictEqual(regionsWith({}), SERVED)
    assert.deepStrictEqual(regionsWith({ regions: { google: "gcp-us-central1" } }), ["gcp-us-central1", ...SERVED])
    const endpoints = [{ region: "azure", url: "postgres://m@b/m" }]
    assert.deepStrictEqual(regionsWith({ endpoints }), ["azure", ...SERVED])
  })
})
