/** Mutations for the checks and the features that only `swarm` has. */
import { type Mutation } from "./mutation.ts"

const INLINE_MODE = "core/log/features/inline/inline-mode.ts"

const AUTO_INLINE: ReadonlyArray<Mutation> = [
  {
    name: "pinned-topic-auto-inline",
    doc: "a blocked producer writes inline to a pinned topic",
    edits: [{ file: INLINE_MODE, find: "pinnedRegionOf(topicConfigs) !== undefined", replace: "false" }],
    scenario: "swarm",
    features: ["auto-inline", "local"],
    caughtBy: ["resident", "placed"]
  },
  {
    name: "inline-opt-out-ignored",
    doc: "meridian.inline=false is treated like a topic without the config",
    edits: [{ file: INLINE_MODE, find: "if (own !== undefined)", replace: "if (isInlineValue(own))" }],
    scenario: "swarm",
    features: ["auto-inline"],
    caughtBy: ["placed"]
  },
  {
    name: "upgrade-enables-inline",
    doc: "an upgraded cluster writes inline although its operator has not chosen that",
    edits: [{ file: INLINE_MODE, find: "(cluster) === true", replace: "(cluster) !== false" }],
    scenario: "placements",
    caughtBy: ["placed"]
  },
  {
    name: "excess-overtakes-inline",
    doc: "the batches of a producer that changes its lane do not wait for its earlier ones",
    edits: [
      { file: "core/produce/lanes.ts", find: "const key = `${", replace: "const key = `${lane.constructor.name}/${" }
    ],
    scenario: "swarm",
    features: ["auto-inline", "pipelining"],
    caughtBy: ["order", "fenced"]
  }
]

export const SWARM_MUTATIONS: ReadonlyArray<Mutation> = [
  ...AUTO_INLINE,
  {
    name: "producer-ids-collide",
    doc: "Meridian counts its producer ids from 0, so a switched producer's batches look like another producer's retries",
    edits: [
      {
        file: "core/log/state/producer-id-ranges.ts",
        find: 'hasFeature(issuer, "switchedProducers")',
        replace: "false"
      }
    ],
    scenario: "swarm",
    features: ["switched-producer", "forward"],
    firstSeed: 451,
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
    firstSeed: 3566,
    caughtBy: ["claimed"]
  },
  {
    name: "scrub-passes-with-missing-copy",
    doc: "`meridian scrub` counts a segment as complete, although a bucket lacks it",
    edits: [
      { file: "replication/scrub/full-scrub.ts", find: "if (isWhole) report.whole++", replace: "report.whole++" }
    ],
    scenario: "swarm",
    features: ["scrub"],
    firstSeed: 6,
    caughtBy: ["claimed"]
  },
  {
    name: "pipelined-segments-overtake",
    doc: "a segment is committed before the previous one, which reorders the records of a producer without idempotence",
    edits: [{ file: "core/produce/segment-lane.ts", find: "  yield* Deferred.await(previous)\n", replace: "" }],
    scenario: "swarm",
    features: ["pipelining"],
    firstSeed: 26,
    caughtBy: ["order"]
  }
]
