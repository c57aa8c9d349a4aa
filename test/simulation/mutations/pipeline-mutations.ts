/** Mutations of the rules that make several entries in flight safe (docs/internals/decisions/0007). */
import type { Schedule } from "../faults/fault.ts"
import type { DatabaseFault } from "../outside/database.ts"
import { AGENTS_LAG, THROUGHOUT, withOnlyFaults, WITHOUT_FAULTS } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const PIPELINE = "core/log/sequencer/pipeline.ts"
const LOG_TAIL = "core/log/tail/log-tail.ts"
const ENTRY_BARRIERS = "core/log/entry-barriers.ts"
const ROW_CHAIN = "core/log/tail/row-chain.ts"

const appendsAre = (fault: DatabaseFault, chance: number): Schedule[number] => ({
  ...THROUGHOUT,
  fault: { kind: "database-fault", fault, chance, operations: ["append"] }
})

/** The sequencer dies while some of its rows are missing, so its successor fills a hole. */
const HOLE_AT_FAILOVER = withOnlyFaults(
  { ...appendsAre("lost", 0.3), atMs: 1_500, durationMs: 500 },
  { atMs: 2_000, durationMs: 2_000, fault: { kind: "kill", agent: "@sequencer", manner: "reset" } }
)

export const PIPELINE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "acknowledged-behind-a-hole",
    doc: "an entry's results are returned when its own INSERT succeeds, although an earlier row is still in flight",
    edits: [
      {
        file: PIPELINE,
        find: "    this.pace.sent(sentAtMs)\n",
        replace: `    this.pace.sent(sentAtMs)
    const flight = this.flights.at(-1)!
    ;(slot.firstAttempt.resumes ??= []).push((attempt) => {
      if (attempt.value?.success === "appended" && this.flights[0] !== flight) returnResults(flight)
    })
`
      },
      withOnlyFaults(appendsAre("late", 0.1))
    ],
    scenario: "pipeline",
    // An agent that learns of such a result may stop first, because the database lacks an acknowledged row.
    caughtBy: ["acknowledged-before-log", "healthy"]
  },
  {
    name: "duplicate-of-a-row-in-flight",
    doc: "commands without effects get their results at once, although the results depend on the entries in flight",
    edits: [
      {
        file: PIPELINE,
        find: "    this.pace.sent(sentAtMs)\n",
        replace: `    this.pace.sent(sentAtMs)
    if (decided.effects.length === 0) returnResults({ submissions, decided: { ...decided, seq: tail.state.seq } })
`
      },
      // The agents lose their streams, and resend the commands whose rows are delayed.
      withOnlyFaults(
        appendsAre("late", 0.1),
        ...[1_000, 1_500, 2_000, 2_500, 3_000].map((atMs) => ({
          atMs,
          durationMs: 1,
          fault: { kind: "reset-connections", agent: "@sequencer", share: 1 } as const
        }))
      )
    ],
    scenario: "pipeline",
    caughtBy: ["acknowledged-before-log"]
  },
  {
    name: "entries-in-flight-ignored",
    doc: "an entry is decided against the applied state, as if no other entry were in flight",
    edits: [
      { file: PIPELINE, find: "this.lookahead?.continueWith(commands)", replace: "new Lookahead(tail.state)" },
      WITHOUT_FAULTS
    ],
    scenario: "pipeline",
    caughtBy: ["offsets", "results", "producer-ids"]
  },
  {
    name: "abandoned-commands-overtaken",
    doc: "the commands of abandoned rows return to the end of the queue",
    edits: [
      {
        file: "core/log/sequencer/command-queue.ts",
        find: "[...submissions, ...this.held, ...this.queued]",
        replace: "[...this.held, ...this.queued, ...submissions]"
      },
      withOnlyFaults(appendsAre("refused", 0.4))
    ],
    scenario: "pipeline",
    caughtBy: ["order", "fenced", "offsets-kept"]
  },
  {
    name: "only-newest-row-confirmed",
    doc: "a reader takes the existence of a later row as proof that a standby has the rows before it",
    edits: [
      { file: LOG_TAIL, find: "last.seq - rowsAheadAt(this.state)", replace: "last.seq - 1" },
      withOnlyFaults(appendsAre("unreplicated", 0.1))
    ],
    scenario: "pipeline",
    caughtBy: ["replicated"]
  },
  {
    name: "confirmation-names-one-row",
    doc: "a confirmation names only the newest row, so it succeeds after a failover that has lost an earlier one",
    edits: [
      { file: LOG_TAIL, find: "{ shard, lastSeq, nonces }", replace: "{ shard, lastSeq, nonces: nonces.slice(-1) }" },
      withOnlyFaults(appendsAre("unreplicated", 0.1))
    ],
    scenario: "pipeline",
    caughtBy: ["replicated"]
  },
  {
    name: "rows-behind-a-hole-discarded",
    doc: "every row behind a hole counts as a stray, although the missing row can still arrive",
    edits: [
      { file: ROW_CHAIN, find: "index < forked.length || epoch < last.epoch", replace: "true" },
      withOnlyFaults(appendsAre("late", 0.1))
    ],
    scenario: "pipeline",
    caughtBy: ["acknowledged-before-log", "chain", "high-watermark", "healthy"]
  },
  {
    name: "anchor-not-required",
    doc: "the database inserts a row although it has lost the rows of the anchor",
    edits: [
      {
        file: "backends/metadata/memory.ts",
        find: "hasRows(rowsOf(tables, row.shard), anchorOf(row))",
        replace: "true"
      }
    ],
    scenario: "failover",
    caughtBy: ["lost-rows"]
  },
  {
    name: "strays-stay",
    doc: "the rows that a dead sequencer has left behind a hole keep their slots",
    edits: [
      { file: LOG_TAIL, find: "Effect.ignore(this.store.discard(strays))", replace: "Effect.void" },
      HOLE_AT_FAILOVER
    ],
    scenario: "pipeline",
    caughtBy: ["liveness", "healthy"]
  },
  {
    name: "barrier-waits-behind-a-hole",
    doc: "a barrier waits for the newest row of the table, so no agent takes over a log with a hole",
    edits: [
      { file: LOG_TAIL, find: "for (const wait of mayWaitInVain(read))", replace: "for (const wait of [])" },
      HOLE_AT_FAILOVER
    ],
    scenario: "pipeline",
    caughtBy: ["liveness", "healthy"]
  },
  {
    name: "barrier-ends-near-the-end",
    doc: "a barrier does not wait for the newest rows, because they might be behind a hole",
    edits: [
      {
        file: LOG_TAIL,
        find: "if (seq <= this.state.seq) Deferred",
        replace: "if (seq <= this.state.seq || isNearEnd(this.state, seq)) Deferred"
      },
      WITHOUT_FAULTS,
      AGENTS_LAG
    ],
    scenario: "pipeline",
    caughtBy: ["visible-at-once", "high-watermark"]
  },
  {
    name: "barrier-joins-a-sent-command",
    doc: "a barrier relies on the entry of a command that was sent before the barrier began",
    edits: [
      {
        file: ENTRY_BARRIERS,
        find: "    next = Deferred.makeUnsafe()\n    yield* FiberSet.run(rounds, Deferred.complete(served, round))\n",
        replace: `    const isServed = yield* round
    next = Deferred.makeUnsafe()
    yield* Deferred.succeed(served, isServed)
`
      }
    ],
    scenario: "cockroachdb",
    caughtBy: ["visible-at-once", "high-watermark"]
  },
  {
    name: "barrier-without-its-entry",
    doc: "a barrier succeeds although the sequencer, which may have been deposed, has not appended its entry",
    edits: [{ file: ENTRY_BARRIERS, find: "(isServed ? Effect.void : scan)", replace: "Effect.void" }],
    scenario: "cockroachdb",
    caughtBy: ["visible-at-once", "high-watermark"]
  }
]
