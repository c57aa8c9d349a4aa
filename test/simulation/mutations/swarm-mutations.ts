/** Mutations for the checks and the features that only `swarm` has. */
import { type Mutation } from "./mutation.ts"

export const SWARM_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "producer-ids-collide",
    doc: "Meridian counts its producer ids from 0, so a switched producer's batches look like another producer's retries",
    edits: [
      {
        file: "core/log/features/producers/feature.ts",
        find: "overlay.configsOf(PRODUCER_IDS_RESOURCE).length === 0",
        replace: "false"
      },
      // The second guard compares the records of producers whose id a source may also have issued.
      { file: "core/log/state/producer-id-ranges.ts", find: 'return "ambiguous"', replace: 'return "own"' }
    ],
    scenario: "swarm",
    features: ["switched-producer", "forward"],
    caughtBy: ["acknowledged-before-log", "acknowledged-lost"]
  },
  {
    name: "promotion-with-hidden-obstacle",
    doc: "a promotion has a precondition that neither the plan nor the dry run reports",
    edits: [
      {
        file: "replication/mirror/promotion/promotion.ts",
        find: "const isReady = isComplete &&",
        replace: "const isReady = document.reverse !== true && isComplete &&"
      }
    ],
    scenario: "swarm",
    features: ["reverse", "promote"],
    caughtBy: ["claimed"]
  },
  {
    name: "scrub-passes-with-missing-copy",
    doc: "`meridian scrub` counts a segment as complete, although a bucket lacks it",
    edits: [
      { file: "replication/copies/scrub/full-scrub.ts", find: "if (isWhole) report.whole++", replace: "report.whole++" }
    ],
    scenario: "swarm",
    features: ["scrub"],
    caughtBy: ["claimed"]
  },
  {
    name: "pipelined-segments-overtake",
    doc: "a segment is committed before the previous one, which reorders the records of a producer without idempotence",
    edits: [{ file: "core/produce/segment-lane.ts", find: "  yield* Deferred.await(previous)\n", replace: "" }],
    scenario: "swarm",
    features: ["pipelining"],
    caughtBy: ["order"]
  }
]
