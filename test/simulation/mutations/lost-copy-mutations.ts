/** Mutations of the rules for lost copies (docs/internals/decisions/0039). */
import { type Mutation } from "./mutation.ts"

const RULES = "core/log/features/risks/lost-copy-rules.ts"

export const LOST_COPY_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "duplicate-at-risk-acknowledged",
    doc: "a retry is acknowledged while only another region has its original",
    edits: [{ file: RULES, find: "regions.every((region) => region === own)", replace: "true" }],
    scenario: "placements-loss",
    caughtBy: ["at-risk"]
  },
  {
    name: "abandoned-duplicate-acknowledged",
    doc: "a retry is acknowledged at an offset that was given up",
    edits: [{ file: RULES, find: 'return "outOfOrderSequence"', replace: "return undefined" }],
    scenario: "placements-loss",
    caughtBy: ["results"]
  },
  {
    name: "abandoned-transaction-committed",
    doc: "a transaction commits after some of its records were given up",
    edits: [{ file: RULES, find: "abandoned.all.length === 0", replace: "true" }],
    scenario: "placements-loss",
    caughtBy: ["torn"]
  },
  {
    name: "old-copies-ignored",
    doc: "records are given up, although a move has left old copies of them in other regions",
    edits: [{ file: "replication/buckets/restorable-runs.ts", find: "gaps.size > 0", replace: "false" }],
    scenario: "swarm",
    features: ["local", "move", "region-loss"],
    caughtBy: ["given-up"]
  }
]
