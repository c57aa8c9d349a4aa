/** Mutations of rewrites: of what is written, of when it is sealed, and of what keeps it. */
import { type Mutation } from "./mutation.ts"

const LEADER = "replication/rewrite/rewrite-leader.ts"
const PLANNING = "replication/rewrite/rewrite-planning.ts"
const QUORUM = "replication/rewrite/output-quorum.ts"
const STATE = "core/log/features/rewrites/rewrites.ts"
const WORKER = "replication/rewrite/rewrite-worker.ts"

export const REWRITE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "sealed-without-quorum",
    doc: "a plan is sealed as soon as one bucket has its outputs",
    edits: [
      { file: LEADER, find: "if (!isWritten(leader, rewrite, yield* monotonicMs) || standing", replace: "if (standing" }
    ],
    scenario: "storage",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "sealed-before-moved",
    doc: "a plan is sealed before the buckets of movesTo have its outputs",
    edits: [
      { file: QUORUM, find: "set.moves?.to.some((name) => !rewrite.buckets.includes(name)) === true", replace: "false" }
    ],
    scenario: "storage-zones",
    caughtBy: ["moved"]
  },
  {
    name: "outputs-by-own-clock",
    doc: "each region writes its own time into the outputs of a plan",
    edits: [
      {
        file: WORKER,
        find: "new OutputBuilder(plan, output)",
        replace: "new OutputBuilder({ createdAtMs: worker.log.nowMs() }, output)"
      }
    ],
    scenario: "storage",
    caughtBy: ["written-once"]
  },
  {
    name: "outputs-not-listed",
    doc: "outputs leave memory without being in a segment list",
    edits: [
      { file: "core/log/upkeep/window-lists.ts", find: "output.seq <= window.through", replace: "output.seq < 0" }
    ],
    scenario: "storage",
    caughtBy: ["listed"]
  },
  {
    name: "current-pages-deleted",
    doc: "after a swap the pages of the new generation are deleted with the hidden ones",
    edits: [
      {
        file: "core/log/features/rewrites/rewrites.ts",
        find: "[...lower, 0]",
        replace: "[...lower, 0, span.generation]"
      }
    ],
    scenario: "storage",
    caughtBy: ["healthy"]
  },
  {
    name: "swapped-plans-stay",
    doc: "a plan is never ended after its swap",
    edits: [{ file: LEADER, find: 'yield* submit(leader, { name: "ended", planId })', replace: "" }],
    scenario: "storage",
    caughtBy: ["merged"]
  },
  {
    name: "rival-plans-sealed",
    doc: "the log accepts and seals the plans of two leaders for the same records",
    edits: [
      { file: STATE, find: 'if (!isNext) return "refused"', replace: "" },
      {
        file: STATE,
        find: 'if (partition !== undefined && !isNextSpan(partition, span)) return "refused"',
        replace: ""
      },
      { file: PLANNING, find: "isOwner(self, leaders, name, number)", replace: "true" }
    ],
    scenario: "storage-parallel",
    caughtBy: ["merged"]
  },
  {
    name: "plans-without-leader",
    doc: "plans are divided among all agents, although only the leaders advance them",
    edits: [{ file: LEADER, find: "isOwner(self, leaders,", replace: "isOwner(self, leader.directory.members()," }],
    scenario: "storage-parallel",
    caughtBy: ["merged", "compacted"]
  },
  {
    name: "partitions-without-planner",
    doc: "partitions are divided among all agents, although only the leaders plan",
    edits: [{ file: PLANNING, find: "isOwner(self, leaders,", replace: "isOwner(self, planning.directory.members()," }],
    scenario: "storage-parallel",
    caughtBy: ["merged", "compacted"]
  },
  {
    name: "pages-deleted-before-swap",
    doc: "a leader deletes the superseded pages of a plan before the plan is swapped",
    edits: [
      {
        file: LEADER,
        find: "  yield* recordMissing(leader.store, missingCopiesOf(leader, sealed))\n",
        replace: `  const spans = [...spansOf(sealed.plan).values()]
  yield* deleteHiddenPages(leader.store, spans.map((span) => ({ ...span, generations: [0], offset: span.nextOffset })))
  yield* recordMissing(leader.store, missingCopiesOf(leader, sealed))\n`
      }
    ],
    scenario: "storage-parallel",
    caughtBy: ["healthy"]
  }
]
