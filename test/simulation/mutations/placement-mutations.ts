/** Mutations of placements: lanes, inline writes, async writes, residency, moves and the loss of a region. */
import { type Edit, type Mutation } from "./mutation.ts"

const LANES = "core/produce/lanes.ts"
const SEGMENT_LANE = "core/produce/segment-lane.ts"
const WRITE_POLICY = "core/produce/write-policy.ts"
const INLINE_RULES = "core/log/features/inline/inline-commit-rules.ts"
const AT_RISK_REPAIR = "replication/copies/repair/at-risk-repair.ts"
const TOPIC_MOVES = "core/log/features/placement/topic-moves.ts"

const removal = (file: string, find: string): Edit => ({ file, find, replace: "" })

const WRITE_PATH: ReadonlyArray<Mutation> = [
  {
    name: "lane-changed-at-once",
    doc: "a partition's batch enters another lane while earlier batches are unresolved",
    edits: [{ file: LANES, find: "flight.lane === lane && flight.held.length === 0", replace: "true" }],
    scenario: "placements",
    caughtBy: ["order", "fenced"]
  },
  {
    name: "lane-chosen-once",
    doc: "an agent keeps using the placement that a topic had at its first batch",
    edits: [
      {
        file: WRITE_POLICY,
        find: "lanes.segmentsOf(placementOf(topic.configs))",
        replace: "(lanes[topicId] ??= lanes.segmentsOf(placementOf(topic.configs)))"
      }
    ],
    scenario: "placements",
    caughtBy: ["placed", "durable-before-log"]
  },
  {
    name: "quorum-written-async",
    doc: "the segments of quorum topics are committed as soon as the writer's region has them",
    edits: [
      { file: "core/produce/segment-buffer.ts", find: "(yield* QuorumLanePath) ?? direct", replace: "asyncPath.write" }
    ],
    scenario: "placements",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "all-lanes-refuse",
    doc: "an agent refuses the batches of every placement while the buckets of one are failing",
    edits: [
      {
        file: SEGMENT_LANE,
        find: "  if (isStalled(lane, nowMs) &&",
        replace:
          "  if (isStalled(lane, nowMs)) lane.services.stalledMs = nowMs\n  if (nowMs - lane.services.stalledMs < 20_000 &&"
      }
    ],
    scenario: "placements-outage",
    caughtBy: ["independent"]
  }
]

const INLINE: ReadonlyArray<Mutation> = [
  {
    name: "inline-overtakes-declined",
    doc: "an inline commit is accepted, although the commit before it was declined",
    edits: [removal(INLINE_RULES, "  if (mayOvertakePrevious(context, command)) return false\n")],
    scenario: "placements",
    caughtBy: ["order", "fenced", "healthy"]
  },
  {
    name: "inline-committed-twice",
    doc: "the sequencer does not recognize the retry of an inline commit",
    edits: [removal(INLINE_RULES, "  if (first !== undefined) return resultOfCommit(first)\n")],
    scenario: "placements",
    caughtBy: ["doubled", "healthy"]
  },
  {
    name: "declined-batches-reversed",
    doc: "declined batches go to a segment in reverse order",
    edits: [{ file: LANES, find: "flight.held.splice(at,", replace: "flight.held.splice(0," }],
    scenario: "placements",
    caughtBy: ["order", "fenced"]
  },
  {
    name: "inline-by-the-agents-state",
    doc: "the sequencer accepts inline records for a topic that is no longer inline",
    edits: [{ file: INLINE_RULES, find: "allowsInline(context, topicId))", replace: "true)" }],
    scenario: "placements",
    caughtBy: ["placed"]
  },
  {
    name: "local-topic-inline",
    doc: "a topic may be local and inline at once",
    edits: [{ file: "core/config/topic-config.ts", find: ": inlineConflictProblem(configs)", replace: ": undefined" }],
    scenario: "placements",
    caughtBy: ["resident"]
  }
]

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
    edits: [{ file: LANES, find: "const key = `${", replace: "const key = `${lane.constructor.name}/${" }],
    scenario: "placements",
    caughtBy: ["order", "fenced"]
  }
]

const ASYNC: ReadonlyArray<Mutation> = [
  {
    name: "risk-not-recorded",
    doc: "a segment without a quorum is committed like any other",
    edits: [{ file: SEGMENT_LANE, find: "runs, ...copies }", replace: "runs, ackedBuckets: copies.ackedBuckets }" }],
    scenario: "placements-outage",
    caughtBy: ["at-risk"]
  },
  {
    name: "failed-copies-confirmed",
    doc: "an agent confirms the quorum of a segment whose other copies have failed",
    edits: [removal("core/produce/async-path.ts", "    if (!hasQuorum) return\n")],
    scenario: "placements-outage",
    caughtBy: ["at-risk"]
  },
  {
    name: "risk-ended-by-trying",
    doc: "repair confirms a segment that it could not copy",
    edits: [{ file: AT_RISK_REPAIR, find: "risks.filter(hasQuorum)", replace: "risks" }],
    scenario: "placements-outage",
    caughtBy: ["at-risk"]
  },
  {
    name: "risk-left-to-the-writer",
    doc: "nobody copies the segments at risk of an agent that has died",
    edits: [
      { file: AT_RISK_REPAIR, find: "if (atRisk.size === 0) return []", replace: "if (atRisk.size >= 0) return []" }
    ],
    scenario: "placements-outage",
    caughtBy: ["at-risk"]
  }
]

const RESIDENCY: ReadonlyArray<Mutation> = [
  {
    name: "pinned-served-anywhere",
    doc: "agents of every region serve a local topic",
    edits: [
      {
        file: "core/agent/topics/replicas.ts",
        find: 'residency === "here" && this.#hasPinned()',
        replace: "true"
      }
    ],
    scenario: "placements",
    caughtBy: ["resident"]
  },
  {
    name: "foreign-blocks-read-whole",
    doc: "a fetch of a topic that has left a region also reads the pinned runs next to its own",
    edits: [
      {
        file: "core/fetch/cache/read-policy.ts",
        find: "totalBytesOf(runs) === block.byteLength ? undefined : rangesOf(runs, 0)",
        replace: "undefined"
      }
    ],
    scenario: "placements",
    caughtBy: ["resident"]
  }
]

const MOVES: ReadonlyArray<Mutation> = [
  {
    name: "late-segments-stay",
    doc: "records that are committed to the former bucket set after a change are not moved",
    edits: [
      { file: TOPIC_MOVES, find: "if (!isMisplaced(bucketSet, partition.topic.configs)) return", replace: "return" }
    ],
    scenario: "placements",
    caughtBy: ["placed"]
  },
  {
    name: "move-ended-before-deletion",
    doc: "a move ends while its old copies wait for garbage collection",
    edits: [
      {
        file: "replication/rewrite/move/old-copies.ts",
        find: "[bucketSet, garbageSetOf(bucketSet)]",
        replace: "[bucketSet]"
      }
    ],
    scenario: "placements-storage",
    caughtBy: ["placed"]
  }
]

const REGION_LOSS: ReadonlyArray<Mutation> = [
  {
    name: "paged-losses-unlisted",
    doc: "the list of lost offsets omits the partitions that have index pages",
    edits: [{ file: "replication/buckets/lost-offsets.ts", find: "paged.length === 0", replace: "true" }],
    scenario: "placements-loss",
    caughtBy: ["given-up"]
  },
  {
    name: "only-copy-evacuated",
    doc: "a region is evacuated while it has the only copy of some records",
    edits: [
      {
        file: "replication/buckets/region-command.ts",
        find: "atRiskNeedOf(state, region) ?? localNeedOf(state, region)",
        replace: "undefined"
      }
    ],
    scenario: "placements-loss",
    caughtBy: ["given-up"]
  }
]

export const PLACEMENT_MUTATIONS: ReadonlyArray<Mutation> = [
  ...WRITE_PATH,
  ...INLINE,
  ...AUTO_INLINE,
  ...ASYNC,
  ...RESIDENCY,
  ...MOVES,
  ...REGION_LOSS
]
