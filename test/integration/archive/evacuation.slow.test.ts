/**
 * Goal: a bucket is evacuated only when the remaining buckets have the whole archive.
 * Method: agents on real sockets and a stepped clock. One remaining bucket misses an object, and then stores its copy
 * slowly. The test records the scrub as finished, so that only the archive holds the evacuation back.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { changeConfigs } from "#core/log/change-configs.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { type BucketMember, withBucketMembers } from "#regions/bucket-members.ts"
import { listKeys } from "#replication/archive/archive-buckets.ts"
import { ARCHIVE_PREFIX, parseLogObjectName } from "#replication/archive/layout.ts"
import { isEvacuated, readEvacuationProgress } from "#replication/buckets/evacuation.ts"
import { namesOf } from "#replication/copies/scrub/background-scrub.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { untilStepped } from "../../support/until.ts"
import { REGIONS, startCluster } from "../cluster.ts"
import { readArchive, untilArchived } from "./archived-cluster.ts"

const [EAST, WEST, EUROPE] = REGIONS
const INCARNATION = { id: "", emptySinceMs: 0 }
const SET = { name: "quorum", buckets: [EAST, WEST], writes: 2, failureDomain: "region" } as const

it.effect("an evacuation waits until the remaining buckets have every object of the archive", () =>
  Effect.gen(function* () {
    const nowMs = yield* steppedClock
    const { agents, stores, faults, metadata: store } = yield* startCluster()
    const { log } = agents[0]!
    yield* untilArchived(stores)
    const endFault = faults
      .get(WEST)!
      .add({ operation: "put", keyPrefix: ARCHIVE_PREFIX, fault: { kind: "storage-full" } })
    yield* log.submit({ kind: "allocate-producer-ids" })
    const memberOf = (region: string): BucketMember => {
      return {
        state: region === EUROPE ? "leaving" : "counts",
        sinceMs: nowMs(),
        region,
        zone: region,
        sets: [SET.name]
      }
    }
    yield* Effect.sleep(1_000)
    endFault()
    faults.get(WEST)!.add({ operation: "put", keyPrefix: ARCHIVE_PREFIX, fault: { kind: "delay", ms: 3_000 } })
    const members = new Map(REGIONS.map((region) => [region, memberOf(region)]))
    yield* changeConfigs({ log }, REGIONS_RESOURCE, (current) => withBucketMembers(current, members))
    for (const name of SET.buckets) {
      const scrubbed = namesOf({ name }, INCARNATION, SET)
      for (const note of [scrubbed.new, scrubbed.whole]) yield* store.noteProgress({ name: note, value: 2 * nowMs() })
    }
    const place = {
      store,
      log,
      bucketSets: new Map([[SET.name, SET]]),
      incarnationOf: () => INCARNATION,
      nowMs: nowMs()
    }
    const progress = readEvacuationProgress(members.get(EUROPE)!, place)
    yield* Effect.sleep(2_000)
    assert.deepStrictEqual((yield* progress).unchecked, [EAST, WEST])
    faults.get(WEST)!.clear()
    yield* untilStepped("the bucket is evacuated", Effect.map(progress, isEvacuated))
    const [inEast, inWest] = yield* Effect.forEach(stores, (bucket) => listKeys(bucket, ARCHIVE_PREFIX))
    const archive = (yield* readArchive(stores))!
    const isNeeded = (key: string): boolean =>
      (parseLogObjectName(key)?.lastSeq ?? 0) > archive.base.seq && key.includes("/log/")
    assert.includeMembers([...inWest!], [archive.base.name.key, ...inEast!.filter(isNeeded)])
  })
)
