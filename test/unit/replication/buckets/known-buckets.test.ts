/** Goal: nobody takes a bucket out of the topology file that may have the only copy of a record, and new ones count for all agents at once. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { bucketMembersIn, declaredMembers, evacuatedMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { KnownBuckets } from "#replication/buckets/known-buckets.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import * as simulated from "../../../simulation/cluster/bucket-plan.ts"
import { RIGHT, topologyOf, withChange } from "../../regions/topology-document.ts"

const topology = topologyOf(JSON.stringify(RIGHT))
const [gone] = topology.buckets
const without = topologyOf(
  withChange((document) => {
    document.buckets.shift()
  })
)

const withLog = (log) =>
  Effect.provideService(CommitLog, {
    state: { configsOf: () => log.configs, usedLocalSets: new Set() },
    submit: ({ after }) =>
      Effect.sync(() => {
        log.configs = new Map(after)
        log.submissions += 1
        return { result: "configured" }
      })
  })

const world = Effect.gen(function* () {
  const known = new KnownBuckets()
  const log = { configs: new Map(), submissions: 0 }
  yield* known.attach(topology).pipe(withLog(log))
  return { known, log }
})

describe("buckets that a changed topology lacks", () => {
  it.effect("are needed until they are given up", () =>
    Effect.gen(function* () {
      const { known, log } = yield* world
      assert.match(known.lackedBy(without), new RegExp(`^buckets: ${gone.name} is missing.*evacuate ${gone.region}`))
      assert.isUndefined(known.lackedBy(topology))
      const members = evacuatedMembers(new Map(), { region: gone.region, topology, nowMs: 1, takesWrites: () => true })
      log.configs = withBucketMembers(new Map(), members)
      assert.match(known.lackedBy(without), /is missing/)
      const left = new Map(members).set(gone.name, { ...members.get(gone.name), state: "left" })
      log.configs = withBucketMembers(new Map(), left)
      assert.isUndefined(known.lackedBy(without))
    })
  )

  it.effect("can be removed with the zonal set of an evacuated region", () =>
    Effect.gen(function* () {
      const zoned = simulated.topologyOf(simulated.LOCAL_ZONES)
      const isLost = ({ region }) => region === zoned.buckets[0].region
      const buckets = zoned.buckets.filter((bucket) => !isLost(bucket))
      const set = { ...simulated.REGIONAL.set, buckets: buckets.map(({ name }) => name) }
      const next = { ...simulated.topologyOf({ buckets, set }), regions: [] }
      const [known, log] = [new KnownBuckets(), { configs: new Map() }]
      yield* known.attach({ ...zoned, regions: [] }).pipe(withLog(log))
      const problemIn = (state) => {
        const members = [...declaredMembers(zoned)].map(([name, each]) => [
          name,
          isLost(each) ? { ...each, state } : each
        ])
        log.configs = withBucketMembers(new Map(), new Map(members))
        return known.lackedBy(next)
      }
      assert.match(problemIn("counts"), /segments have moved there/)
      assert.match(problemIn("leaving"), /is missing, and may have records/)
      assert.isUndefined(problemIn("left"))
    })
  )

  it.effect("are needed in their sets too", () =>
    Effect.gen(function* () {
      const { known } = yield* world
      const others = topology.buckets.slice(1).map(({ name }) => name)
      const withSet = (set) => topologyOf(withChange((document) => (document.bucketSets = { quorum: set })))
      const less = new RegExp(
        `^bucketSets\\.quorum\\.buckets: ${gone.name} is missing, but is a member of that set's quorum: put it back`
      )
      assert.match(known.lackedBy(withSet({ buckets: others })), less)
      assert.match(known.lackedBy(withSet({ buckets: others, movesTo: [gone.name] })), /stop all agents/)
    })
  )

  it.effect("are noted before the first change, once", () =>
    Effect.gen(function* () {
      const { known, log } = yield* world
      assert.isTrue(yield* known.note)
      assert.deepStrictEqual(
        [...bucketMembersIn(log.configs).keys()],
        topology.buckets.map(({ name }) => name).toSorted()
      )
      assert.isTrue(yield* known.note)
      assert.strictEqual(log.submissions, 1)
    })
  )

  it.effect("are needed also while the agent starts again, by what its last run knew", () =>
    Effect.gen(function* () {
      const known = new KnownBuckets()
      const log = { configs: withBucketMembers(new Map(), declaredMembers(topology)), submissions: 0 }
      assert.isUndefined(known.lackedBy(without), "nothing is known before the first run")
      yield* Effect.scoped(known.attach(topology).pipe(withLog(log)))
      assert.match(known.lackedBy(without), /is missing/)
      assert.isUndefined(known.lackedBy(topology))
    })
  )

  it.effect("are missed by an agent that was started without one, until that is given up", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const known = new KnownBuckets()
      const members = declaredMembers(topology)
      const log = { configs: withBucketMembers(new Map(), members), submissions: 0 }
      yield* known.attach(without).pipe(withLog(log))
      assert.match(known.lackedByOwn(), new RegExp(`^buckets: ${gone.name} is missing`))
      assert.lengthOf(logs.entries, 1)
      const left = new Map(members).set(gone.name, { ...members.get(gone.name), state: "left" })
      log.configs = withBucketMembers(new Map(), left)
      assert.isUndefined(known.lackedByOwn())
    }).pipe(Effect.provide(logs.layer))
  })
})
