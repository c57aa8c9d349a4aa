/**
 * Goal: each region gets a local bucket set that stays inside the region, survives changes of the topology, and causes
 * no background work until a topic uses it.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { declaredMembers, evacuatedMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { localPlacementProblem } from "#regions/local-sets.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { restored } from "../log/checkpoint/checkpoint-builders.ts"
import { TOPIC, applyEffects, batchOf, commitOf, runOf, settle, stateWithTopic } from "../log/log-builders.ts"

const ZONES = ["a", "b", "c"]
const REGIONAL = ["east", "west", "north"]

/** A bucket's name is `REGION` or `REGION-ZONE`. */
const topologyOf = (names: ReadonlyArray<string>, bucketSets = {}) => {
  const buckets = names.map((name) => ({ name, region: name.split("-")[0], zone: name.split("-")[1], url: "memory:" }))
  const regions = [
    ...REGIONAL.map((name) => ({ name, zones: ZONES })),
    { name: "south" },
    { name: "far", agents: false }
  ]
  const document = { cluster: "c", regions, buckets, bucketSets, metadata: { url: "memory:" } }
  return parseTopology(JSON.stringify(document), "topology.yaml").success
}

const EAST_ZONES = ZONES.map((zone) => `east-${zone}`)
const EXPRESS = topologyOf([...REGIONAL, ...EAST_ZONES], {
  quorum: { buckets: REGIONAL },
  fast: { buckets: EAST_ZONES, failureDomain: "zone", movesTo: ["east", "west"], holdSeconds: 3_600 }
})

const setsWith = (topology, members = new Map()) => {
  const sets = new ActiveBucketSets(topology)
  const configs = withBucketMembers(new Map(), members)
  sets.follow({ configsOf: () => configs, usedLocalSets: new Set() })
  return sets
}

describe("the local bucket set of a region", () => {
  it("is the region's bucket", () => {
    assert.deepStrictEqual(setsWith(topologyOf(REGIONAL)).get("local=west"), {
      name: "local=west",
      buckets: ["west"],
      writes: 1,
      failureDomain: "region",
      leaving: [],
      evacuated: []
    })
  })

  it("is the region's zonal quorum, whose segments move only to buckets of the same region", () => {
    assert.deepStrictEqual(setsWith(EXPRESS).get("local=east"), {
      name: "local=east",
      buckets: EAST_ZONES,
      writes: 2,
      failureDomain: "zone",
      moves: { to: ["east"], holdMs: 3_600_000 },
      leaving: [],
      evacuated: []
    })
  })

  it("prefers a regional tiering target to a single zonal bucket", () => {
    const zonal = ["east-a", "west-a", "north-a"]
    const set = setsWith(topologyOf([...zonal, "east"], { quorum: { movesTo: ["east"] } }))
    assert.deepInclude(set.get("local=east"), { buckets: ["east"], leaving: ["east-a"] })
    assert.deepInclude(set.get("local=west"), { buckets: ["west-a"], writes: 1 })
    assert.notProperty(set.get("local=west"), "moves")
  })

  it("does not write to new buckets before the log lists them as members", () => {
    const grown = topologyOf([...REGIONAL, ...EAST_ZONES])
    const before = setsWith(grown, declaredMembers(topologyOf(REGIONAL)))
    assert.deepStrictEqual(before.get("local=east").buckets, ["east"])
    const withNewSet = setsWith(EXPRESS, declaredMembers(topologyOf(REGIONAL)))
    assert.deepStrictEqual(withNewSet.get("local=east").buckets, ["east"])
  })

  it("does not expect an evacuated bucket of its region to respond", () => {
    const replaced = topologyOf([...REGIONAL, "east-a"])
    const members = new Map(declaredMembers(replaced))
    members.set("east", { ...members.get("east"), state: "left" })
    assert.deepInclude(setsWith(replaced, members).get("local=east"), { buckets: ["east-a"], evacuated: ["east"] })
  })

  it("still refers to the bucket that it wrote to under an earlier topology", () => {
    const grown = topologyOf([...REGIONAL, ...EAST_ZONES])
    assert.deepInclude(setsWith(grown).get("local=east"), { buckets: EAST_ZONES, leaving: ["east"] })
  })
})

describe("the check of a local placement", () => {
  const topology = topologyOf([...REGIONAL, "far"])
  const problemOf = (region, members?) => localPlacementProblem(topology, setsWith(topology, members), region)

  it("accepts a region with agents and a bucket", () => assert.isUndefined(problemOf("east")))

  it("names the fix for a region that cannot store the topic", () => {
    assert.match(problemOf("esat"), /not among the regions.*did you mean "?east/i)
    assert.match(problemOf("far"), /buckets only/)
    assert.match(problemOf("south"), /south has no bucket: add one/)
    const evacuated = evacuatedMembers(new Map(), { region: "east", topology, nowMs: 1, takesWrites: () => true })
    assert.match(problemOf("east", evacuated), /meridian region restore east/)
  })
})

describe("background work on a local bucket set", () => {
  const namesIn = (state) => {
    const sets = new ActiveBucketSets(topologyOf(REGIONAL))
    sets.follow(state)
    return Array.from(sets.values(), ({ name }) => name)
  }
  const place = (state, placement: string) => {
    const resource = { type: "topic", name: TOPIC }
    applyEffects(state, [{ kind: "configured", resource, configs: [[PLACEMENT_CONFIG, placement]] }])
  }

  it("starts when a topic is pinned to the region, and continues after the topic has been moved", () => {
    const state = stateWithTopic()
    assert.deepStrictEqual(namesIn(state), ["quorum"])
    place(state, "local:west")
    assert.deepStrictEqual(namesIn(state), ["quorum", "local=west"])
    place(state, "quorum")
    assert.deepStrictEqual(namesIn(restored(encodeCheckpoint(state))), ["quorum", "local=west"])
  })

  it("starts when recovery commits a segment of the set", () => {
    const state = stateWithTopic()
    settle(state, [commitOf(1, [runOf([batchOf()])], { bucketSet: "local=east", ackedBuckets: ["east"] })])
    assert.deepStrictEqual(namesIn(state), ["quorum", "local=east"])
  })
})
