/**
 * Goal: all agents write to the same quorum, whoever has read which topology file, and no bucket stops counting where
 * that would leave data with too few copies.
 */
import { assert, describe, it } from "vitest"
import {
  activeBucketSets,
  agreedMembers,
  bucketMembersIn,
  declaredMembers,
  evacuatedMembers,
  restoredMembers,
  takenFromSets,
  withBucketMembers
} from "#regions/bucket-members.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import * as simulated from "../../simulation/cluster/bucket-plan.ts"

const topologyOf = (regions, options = {}) => {
  const buckets = regions.map((region) => ({ name: `b-${region}`, region, zone: region }))
  const set = {
    name: "quorum",
    buckets: buckets.map(({ name }) => name),
    writes: Math.floor(regions.length / 2) + 1,
    failureDomain: "region",
    ...options
  }
  return {
    cluster: "c",
    regions: regions.map((name) => ({ name, zones: [] })),
    buckets,
    bucketSets: new Map([["quorum", set]])
  }
}

const THREE = topologyOf(["east", "west", "north"])
const FOUR = topologyOf(["east", "west", "north", "south"])
const all = () => true

const quorumOf = (topology, members) => {
  const { buckets, writes, leaving = [] } = activeBucketSets(topology, members).get("quorum")
  return { buckets, writes, leaving }
}

const evacuate = (members, region, { topology = THREE, takesWrites = all, nowMs = 100 } = {}) =>
  evacuatedMembers(members, { region, topology, nowMs, takesWrites })

describe("the buckets that count", () => {
  it("are those of the file until the log says which", () => {
    assert.strictEqual(activeBucketSets(THREE, new Map()), THREE.bucketSets)
    assert.deepStrictEqual(quorumOf(THREE, declaredMembers(THREE)), {
      buckets: ["b-east", "b-west", "b-north"],
      writes: 2,
      leaving: []
    })
  })

  it("are the same for agents with an older and with a newer file", () => {
    const before = declaredMembers(THREE)
    assert.deepStrictEqual(quorumOf(FOUR, before), quorumOf(THREE, before))
    const after = agreedMembers(before, FOUR, 7)
    assert.deepStrictEqual(quorumOf(FOUR, after).buckets, ["b-east", "b-west", "b-north", "b-south"])
    assert.strictEqual(quorumOf(FOUR, after).writes, 3)
    // The bucket that its file lacks is one that does not answer: three of the others must.
    assert.deepStrictEqual(quorumOf(THREE, after), quorumOf(FOUR, after))
  })

  it("need more writes than a majority where the file asks for it", () => {
    const strict = topologyOf(["east", "west", "north"], { writes: 3 })
    assert.strictEqual(quorumOf(strict, declaredMembers(strict)).writes, 3)
    const five = topologyOf(["a", "b", "c", "d", "e"], { writes: 4 })
    const members = evacuate(declaredMembers(five), "e", { topology: five })
    assert.strictEqual(quorumOf(five, members).writes, 4)
  })

  it("are written to the log and read from it, beside what else is there", () => {
    const members = evacuate(declaredMembers(THREE), "west")
    const configs = withBucketMembers(
      new Map([
        ["west", "drained"],
        ["bucket/old", "counts 0 x/x quorum"]
      ]),
      members
    )
    assert.deepStrictEqual(bucketMembersIn(configs), members)
    assert.strictEqual(configs.get("west"), "drained")
    assert.strictEqual(configs.get("bucket/b-west"), "leaving 100 west/west quorum")
    for (const odd of [
      "",
      "counts",
      "counts x west/west quorum",
      "counts 1 west quorum",
      "dreaming 1 west/west quorum"
    ]) {
      assert.strictEqual(bucketMembersIn(new Map([["bucket/b", odd]])).size, 0, odd)
    }
  })

  it("follow the log at once, and are the same objects while it does not change them", () => {
    let configs = new Map()
    const sets = new ActiveBucketSets(THREE)
    sets.follow({ configsOf: () => configs })
    const before = sets.get("quorum")
    assert.strictEqual(sets.get("quorum"), before)
    configs = withBucketMembers(configs, evacuate(new Map(), "east"))
    assert.deepStrictEqual(sets.get("quorum").buckets, ["b-west", "b-north"])
    assert.strictEqual(sets.get("quorum"), sets.get("quorum"))
  })
})

describe("when all agents have a topology", () => {
  it("what is new counts, and what has left and is not declared is forgotten", () => {
    const members = declaredMembers(THREE)
    assert.strictEqual(agreedMembers(members, THREE, 1), members)
    assert.deepStrictEqual(agreedMembers(new Map(), THREE, 1), members)
    const leaving = evacuate(members, "west")
    const two = topologyOf(["east", "north"])
    // It is needed still, whatever the file says.
    assert.strictEqual(agreedMembers(leaving, two, 1), leaving)
    const left = new Map(leaving).set("b-west", { ...leaving.get("b-west"), state: "left" })
    assert.strictEqual(agreedMembers(left, THREE, 1), left)
    assert.deepStrictEqual([...agreedMembers(left, two, 1).keys()], ["b-east", "b-north"])
  })

  it("a bucket can come to a further set", () => {
    const more = {
      ...THREE,
      bucketSets: new Map([...THREE.bucketSets, ["archive", { ...THREE.bucketSets.get("quorum"), name: "archive" }]])
    }
    const agreed = agreedMembers(declaredMembers(THREE), more, 5)
    assert.deepStrictEqual(agreed.get("b-east").sets, ["quorum", "archive"])
  })
})

describe("a region's buckets", () => {
  it("stop counting, stay readable, and count again", () => {
    const members = evacuate(declaredMembers(THREE), "west")
    assert.deepStrictEqual(quorumOf(THREE, members), { buckets: ["b-east", "b-north"], writes: 2, leaving: ["b-west"] })
    assert.deepStrictEqual(evacuate(members, "west", { nowMs: 200 }), members)
    assert.deepStrictEqual(
      quorumOf(THREE, restoredMembers(members, "west", 300)),
      quorumOf(THREE, declaredMembers(THREE))
    )
  })

  it("count until enough others are there", () => {
    const two = topologyOf(["east", "west"])
    assert.match(
      evacuate(new Map(), "east", { topology: two }),
      /copies in 1 region, and need 2: add another region first/
    )
    const members = evacuate(declaredMembers(THREE), "west")
    assert.match(evacuate(members, "east"), /copies in 1 region, and need 2: west is already evacuated: restore it/)
    const four = evacuate(declaredMembers(FOUR), "west", { topology: FOUR })
    assert.match(
      evacuate(four, "east", { topology: FOUR }),
      /copies in 2 regions, and need 3: west is already evacuated/
    )
  })

  it("count while writes would stop without them", () => {
    const takesWrites = (bucket) => bucket !== "b-east"
    assert.match(evacuate(new Map(), "west", { takesWrites }), /writes would stop.* do not accept writes now: .*b-east/)
    assert.isNotString(evacuate(new Map(), "east", { takesWrites }))
  })

  it("stay where segments of a set move to", () => {
    const moving = topologyOf(["east", "west", "north"], {
      buckets: ["b-east", "b-west"],
      moves: { to: ["b-north"], holdMs: 1 }
    })
    assert.match(evacuate(new Map(), "north", { topology: moving }), /bucket set quorum to a bucket in that region/)
  })
})

describe("a file that changes a set", () => {
  const FIVE = topologyOf(["east", "west", "north", "south", "far"])

  it("adds one region at a time", () => {
    const before = declaredMembers(THREE)
    const first = agreedMembers(before, FIVE, 7)
    assert.deepStrictEqual([...first.keys()], [...before.keys(), "b-south"])
    const second = agreedMembers(first, FIVE, 8)
    assert.deepStrictEqual([...second.keys()], [...first.keys(), "b-far"])
    assert.strictEqual(agreedMembers(second, FIVE, 9), second)
  })

  it("can make the place that segments move to of a bucket that counted, which keeps them", () => {
    const regional = topologyOf(["regional"])
    const zones = topologyOf(["z1", "z2", "z3"], { moves: { to: ["b-regional"], holdMs: 1 } })
    const after = { ...zones, buckets: [...zones.buckets, ...regional.buckets] }
    const before = declaredMembers(regional)
    assert.deepStrictEqual(quorumOf(after, before), { buckets: ["b-z1", "b-z2", "b-z3"], writes: 2, leaving: [] })
    let agreed = before
    for (let step = 1; step < 5; step++) agreed = agreedMembers(agreed, after, step)
    assert.deepStrictEqual([...agreed.keys()].toSorted(), ["b-z1", "b-z2", "b-z3"])
    assert.deepStrictEqual(quorumOf(after, agreed).leaving, [])
  })

  it("does not make a bucket stop counting that it has taken from a set, which is told", () => {
    const less = { ...THREE, bucketSets: topologyOf(["east", "west"]).bucketSets }
    const members = declaredMembers(THREE)
    assert.deepStrictEqual(takenFromSets(members, less), [{ bucket: "b-north", set: "quorum" }])
    assert.deepStrictEqual(takenFromSets(members, THREE), [])
    assert.lengthOf(quorumOf(less, agreedMembers(members, less, 5)).buckets, 3)
  })
})

describe("an evacuation", () => {
  it("keeps a bucket from beginning to count that is only declared yet", () => {
    const after = evacuate(declaredMembers(THREE), "south", { topology: FOUR })
    assert.strictEqual(after.get("b-south").state, "left")
    assert.lengthOf(quorumOf(FOUR, agreedMembers(after, FOUR, 200)).buckets, 3)
    assert.lengthOf(quorumOf(FOUR, restoredMembers(after, "south", 300)).buckets, 4)
  })

  it("is refused where writes need more than a majority, and would not get it", () => {
    const topology = topologyOf(["a", "b", "c", "d", "e"], { writes: 4 })
    const options = { topology, takesWrites: (bucket) => bucket !== "b-e" }
    assert.match(
      evacuate(declaredMembers(topology), "a", options),
      /writes would stop.* do not accept writes now: .*b-e/
    )
    assert.isNotString(evacuate(declaredMembers(topology), "a", { topology }))
  })
})

it("a zonal set leaves with its region, unless it is the only set that lists a tiering target", () => {
  const { localZones, ...plan } = simulated.LOCAL_ZONES
  const buckets = [...plan.buckets, { name: "archive", region: "far", zone: "far" }]
  const evacuateWith = (to) => {
    const topology = simulated.topologyOf({ ...plan, buckets, localZones: { ...localZones, moves: { to, holdMs: 1 } } })
    return evacuatedMembers(new Map(), { region: "us-east-1", topology, nowMs: 1, takesWrites: () => true })
  }
  assert.strictEqual(evacuateWith(["us-east-1"]).get("us-east-1a").state, "leaving")
  assert.include(evacuateWith(["us-east-1", "archive"]), "change its `movesTo`")
})
