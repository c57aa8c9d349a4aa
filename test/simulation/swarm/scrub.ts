/** `meridian scrub`, which runs in the operator's process, next to the agents' own repairs, moves and deletions. */
import { Effect } from "effect"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { withActiveBuckets } from "#regions/active-bucket-sets.ts"
import { failureOf } from "#replication/copies/scrub/full-scrub.ts"
import { scrubOpened } from "../../../bin/commands/scrub/scrub-opened.ts"
import { openLog } from "../../../bin/commands/shared/offline-log.ts"
import { topologyOf } from "../cluster/bucket-plan.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"

/** Returns whether the command exits with 0. */
export const runScrub = Effect.fnUntraced(
  function* ({ swarm, client: { process }, random, world }: SwarmUser, dryRun: boolean) {
    const { cluster, plan, coverage } = swarm
    const log = yield* openLog(cluster.database.storeOf(process))
    const topology = withActiveBuckets(
      { ...topologyOf(plan.cluster.buckets), settings: cluster.settings },
      log.tail.state
    )
    const buckets = cluster.buckets.map((each) => {
      const {
        region,
        zone,
        truth: { bucket: name }
      } = each
      return region === cluster.lostRegion
        ? { name, bucket: undefined, problem: "it cannot be opened" }
        : { name, bucket: { name, region, zone, store: each.storeOf(process) }, problem: undefined }
    })
    const [deep, deleteOrphans] = [random.chance(0.3), !dryRun && random.chance(0.3)]
    const flags = { set: undefined, dryRun, deep, deleteOrphans }
    const { report } = yield* scrubOpened({ flags, topology, sets: [...topology.bucketSets.values()], log, buckets })
    const failure = failureOf(report, buckets)
    world.trace.add(process.name, () => `scrub ${JSON.stringify(flags)}: ${failure ?? "passed"}`)
    coverage.observe("scrub")
    if (failure === undefined) coverage.used.add("scrub")
    return failure === undefined
  },
  Effect.orElseSucceed(() => false)
)

const liveKeysOf = ({ model }: Swarm): ReadonlyArray<string> =>
  model.timeline.references
    .living()
    .flatMap(({ effect }) => (effect.bucketSet === QUORUM_SET ? [segmentKey(effect)] : []))

/** Removes one of a segment's three copies. A scrub may pass only if that copy is back. */
export const testScrub = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm, random } = user
  const { buckets, lostRegion } = swarm.cluster
  const isComplete = (key: string): boolean => buckets.every((bucket) => bucket.stored(key) !== undefined)
  const keys = liveKeysOf(swarm).filter(isComplete)
  if (lostRegion !== undefined || keys.length === 0) return
  const key = random.pick(keys)
  random.pick(buckets).lose(key)
  for (const dryRun of [true, false]) {
    if (!(yield* runScrub(user, dryRun))) continue
    swarm.count("claims that all segments have their copies")
    if (!isComplete(key) && liveKeysOf(swarm).includes(key))
      swarm.model.violate("claimed", "a scrub passes, but a segment lacks a copy", "", { key, dryRun })
  }
})
