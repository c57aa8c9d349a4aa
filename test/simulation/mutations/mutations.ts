/** The mutations, by the promise that they break. */
import {
  AGENTS_LAG,
  amplifier,
  THROUGHOUT,
  withOnlyFaults,
  withProducers,
  withScenario,
  WITHOUT_FLUSH_CHECK
} from "./amplifiers.ts"
import { CLOCK_MUTATIONS } from "./clock-mutations.ts"
import { REWRITE_MUTATIONS } from "./rewrite-mutations.ts"
import { GARBAGE_COLLECTION_MUTATIONS } from "./garbage-collection-mutations.ts"
import { COMPACTION_MUTATIONS } from "./compaction-mutations.ts"
import { RELAY_MUTATIONS } from "./relay-mutations.ts"
import { GROUP_MUTATIONS } from "./group-mutations.ts"
import { FLUSH_MUTATIONS } from "./flush-mutations.ts"
import { LANE_MUTATIONS } from "./lane-mutations.ts"
import { LIST_MUTATIONS } from "./list-mutations.ts"
import { LOG_START_MUTATIONS } from "./log-start-mutations.ts"
import { MIRROR_MUTATIONS } from "./mirror-mutations.ts"
import { ARCHIVE_MUTATIONS } from "./archive-mutations.ts"
import { BUFFER_MUTATIONS } from "./buffer-mutations.ts"
import { type Mutation } from "./mutation.ts"
import { NAME_MUTATIONS } from "./name-mutations.ts"
import { OPERATOR_MUTATIONS } from "./operator-mutations.ts"
import { MOVE_MUTATIONS } from "./tiering-mutations.ts"
import { MIGRATION_MUTATIONS } from "./migration-mutations.ts"
import { PIPELINE_MUTATIONS } from "./pipeline-mutations.ts"
import { PLACEMENT_MUTATIONS } from "./placement-mutations.ts"
import { REPAIR_MUTATIONS } from "./repair-mutations.ts"
import { ROLE_MUTATIONS } from "./role-mutations.ts"
import { SCRUB_MUTATIONS } from "./scrub-mutations.ts"
import { SEQUENCE_MUTATIONS } from "./sequence-mutations.ts"
import { SHARE_MUTATIONS } from "./share-mutations.ts"
import { SNAPSHOT_MUTATIONS } from "./snapshot-mutations.ts"
import { SWARM_MUTATIONS } from "./swarm-mutations.ts"
import { TRANSACTION_MUTATIONS } from "./transaction-mutations.ts"
import { LOST_COPY_MUTATIONS } from "./lost-copy-mutations.ts"
import { FAILOVER_MUTATIONS } from "./failover-mutations.ts"

const PIPELINE = "core/log/sequencer/pipeline.ts"
const SLOT_WRITER = "core/log/tail/slot-writer.ts"
const SUBMITTER = "core/log/sequencer/submitter.ts"
const SEGMENT_RULES = "core/log/features/segments/segment-rules.ts"
const LOG_TAIL = "core/log/tail/log-tail.ts"
const SEGMENT_WRITER = "replication/quorum/segment-writer.ts"
const RUN_READER = "core/fetch/run-reader.ts"
const CACHED_BLOCK = "core/fetch/cache/cached-block.ts"

export const MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "answer-before-settled",
    doc: "a command is answered when its row is issued, not when it is settled",
    edits: [
      {
        file: PIPELINE,
        find: "    this.pace.sent(sentAtMs)\n",
        replace:
          "    this.pace.sent(sentAtMs)\n    returnResults({ submissions, decided: { ...decided, seq: tail.state.seq } })\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["acknowledged-before-log"]
  },
  {
    name: "row-not-confirmed",
    doc: "an agent applies the newest row without waiting for a standby",
    edits: [{ file: LOG_TAIL, find: "yield* this.store.confirm({ shard, lastSeq, nonces })", replace: "void shard" }],
    scenario: "database",
    caughtBy: ["replicated"]
  },
  {
    name: "loss-not-noted",
    doc: "who finds that the database has lost rows tells nobody",
    edits: [
      {
        file: "core/log/tail/history-guard.ts",
        find: "    yield* noteLoss(store, state.shard, known)\n",
        replace: "    void [noteLoss, known]\n"
      }
    ],
    scenario: "failover",
    caughtBy: ["lost-rows"]
  },
  {
    name: "nonce-not-compared",
    doc: "whoever has the slot, its row counts as one's own",
    edits: [
      {
        file: "core/log/tail/open-slots.ts",
        find: "slot?.row.nonce === row.nonce",
        replace: "slot !== undefined"
      },
      // The sequencer is replaced while its append is unresolved, and one agent cannot reach its successor.
      withScenario({ agentsPerRegion: [1, 1, 1], awaitsAllAgents: true }),
      withOnlyFaults(
        {
          ...THROUGHOUT,
          fault: {
            kind: "cut",
            from: { place: "west-agent1" },
            to: { place: "eu-agent1" },
            ways: "both",
            resetShare: 0
          }
        },
        {
          atMs: 1_000,
          durationMs: 6_000,
          fault: { kind: "database-fails-agent", agent: "@sequencer", manner: "large-hang" }
        }
      )
    ],
    scenario: "takeover",
    // The old sequencer acknowledges its row, and sends it to the other agents.
    caughtBy: ["acknowledged-before-log", "healthy", "high-watermark"]
  },
  {
    name: "indefinite-append-fails",
    doc: "an append of which nobody knows whether it took effect is given up as if it had failed",
    edits: [
      {
        file: SLOT_WRITER,
        find: "attempt === 1 && this.mayGiveUp(slot, inserted.failure)",
        replace: "attempt === 1"
      }
    ],
    scenario: "database",
    caughtBy: ["healthy", "liveness", "doubled", "results", "visible-at-once", "offsets-kept"]
  },
  {
    name: "uncertain-is-answered-as-failure",
    doc: "a producer is told that its records surely were not appended, where nobody knows",
    edits: [
      {
        file: "core/produce/outcome-rules.ts",
        find: 'maybeCommitted: { kind: "failed", error: RETRY_AFTER_APPEND,',
        replace: 'maybeCommitted: { kind: "failed", error: RETRY,'
      }
    ],
    scenario: "database",
    caughtBy: ["definite-failure"]
  },
  {
    name: "quorum-of-one",
    doc: "one bucket is enough",
    edits: [
      {
        file: SEGMENT_WRITER,
        find: '  if (domainsOf(work, "acknowledged").size < work.needed) {\n',
        replace: '  if (domainsOf(work, "acknowledged").size < 1) {\n'
      }
    ],
    scenario: "calm",
    caughtBy: ["durable-before-log"]
  },
  {
    name: "out-of-range-from-memory",
    doc: "a reader that is ahead of an agent's fold is told that its offset does not exist",
    edits: [
      {
        file: "core/agent/handlers/01-fetch.ts",
        find: "  return resolved.every(isWanted)\n",
        replace: "  return resolved.length > 0\n"
      },
      AGENTS_LAG,
      // Consumers move to another agent after every fetch.
      amplifier({ file: "test/simulation/workload/fetcher.ts", find: "random.chance(0.02)", replace: "true" }),
      withScenario({ awaitsAllAgents: true, activeMs: [20_000, 20_000], knobs: { logPollUpdatedMs: 3_000 } }),
      // An agent that commits segments does not lag.
      withProducers({ region: "us-east-1" })
    ],
    scenario: "calm",
    caughtBy: ["visible-at-once"]
  },
  {
    name: "barrier-from-memory",
    doc: "a linearizable question is answered from what is folded already",
    edits: [
      {
        file: LOG_TAIL,
        find: "    if (this.barriers.size >= logLimits.barriersWaiting) return Effect.fail(tooManyBarriers())\n",
        replace: "    if (this.state.seq > 0) return Effect.void\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["visible-at-once"]
  },
  {
    name: "offsets-with-a-gap",
    doc: "a run begins one offset too late, and the sequencer does not notice that when it checks its entry",
    edits: [
      {
        file: "core/log/features/segments/segment-check.ts",
        find: "if (run.baseOffset < 0) return assert(",
        replace: "if (run.baseOffset >= 0) return\n  return assert("
      },
      {
        file: SEGMENT_RULES,
        find: "  const decided = committed(run, isAnyAccepted ? baseOffset : -1, excluded ?? NOTHING_EXCLUDED)\n",
        replace: "  const decided = committed(run, isAnyAccepted ? baseOffset + 1 : -1, excluded ?? NOTHING_EXCLUDED)\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["offsets"]
  },
  {
    name: "bytes-not-checked",
    doc: "what a bucket answers is served without a look at its checksum",
    edits: [
      {
        file: "core/fetch/run-bytes.ts",
        find: "  bytes.length === run.byteLength && crc === run.crc && isContinuous(bytes, run)\n",
        replace: "  bytes.length === run.byteLength && isContinuous(bytes, run)\n"
      }
    ],
    scenario: "buckets",
    caughtBy: ["content"]
  },
  {
    name: "agents-believed",
    doc: "what another agent answers is served without a look at its checksum, and one answers with a wrong bit",
    edits: [
      {
        file: "core/fetch/cache/owner-reads.ts",
        find: "!runs.every((run, index) => isRunValid(stored[index]!, run))",
        replace: "false"
      },
      { file: RUN_READER, find: "counters.blocksServed++\n", replace: "bytes[bytes.length - 1]! ^= 1\n" }
    ],
    scenario: "calm",
    caughtBy: ["content"]
  },
  {
    name: "written-blocks-believed",
    doc: "an agent serves its own segments from memory without verifying them, and its copy has a wrong bit",
    edits: [
      { file: CACHED_BLOCK, find: "    if (!this.verify(run)) return undefined\n", replace: "" },
      { file: RUN_READER, find: "policy.noteLoadedNew(key)\n", replace: "bytes[bytes.length - 1]! ^= 1\n" }
    ],
    scenario: "calm",
    caughtBy: ["content"]
  },
  {
    name: "ranges-believed",
    doc: "an agent always reads ranges instead of whole blocks, and serves them without verifying them",
    edits: [
      {
        file: "core/fetch/cache/read-policy.ts",
        find: "    if (this.#isAwaitedAtTail(block, key)) {\n",
        replace: "    if (runs.length > 0) return rangesOf(runs, 0)\n    if (this.#isAwaitedAtTail(block, key)) {\n"
      },
      {
        file: "core/fetch/cache/bucket-reads.ts",
        find: "read.needed.values().every((run) => candidate.verify(run))",
        replace: "true"
      }
    ],
    scenario: "buckets",
    caughtBy: ["content"]
  },
  {
    name: "agents-answer-forever",
    doc: "memory of blocks for other agents is not given back",
    edits: [
      {
        file: "core/peer/block-server.ts",
        find: "      hold(() => budget.release(bytes))\n",
        replace: ""
      }
    ],
    scenario: "calm",
    caughtBy: ["bounded"]
  },
  {
    name: "copies-differ",
    doc: "one bucket is sent other bytes than the others",
    edits: [
      {
        file: "replication/quorum/copy-put.ts",
        find: "copy.store.put(copy.key, copy.chunks)",
        replace:
          'copy.store.put(copy.key, copy.store.bucket === "us-east-1" ? [...copy.chunks, Buffer.of(0)] : copy.chunks)'
      }
    ],
    scenario: "calm",
    caughtBy: ["written-once"]
  },
  {
    name: "high-watermark-ahead",
    doc: "a fetch shows a high watermark that is not reached yet",
    edits: [
      {
        file: "core/agent/handlers/01-fetch.ts",
        find: "    highWatermark,\n    lastStableOffset: ",
        replace: "    highWatermark: highWatermark + 1,\n    lastStableOffset: "
      }
    ],
    scenario: "calm",
    caughtBy: ["high-watermark"]
  },
  {
    name: "chain-broken",
    doc: "a row names a predecessor that is not its own",
    edits: [{ file: SLOT_WRITER, find: " prevNonce, isKept,", replace: " prevNonce: this.entropy.uuid(), isKept," }],
    scenario: "calm",
    caughtBy: ["chain"]
  },
  {
    name: "slot-skipped",
    doc: "a row leaves a gap in the log",
    edits: [{ file: SLOT_WRITER, find: "seq: seq + 1,", replace: "seq: seq + 2," }],
    scenario: "calm",
    caughtBy: ["chain"]
  },
  {
    name: "slots-from-zero",
    doc: "the first row has the seq 0, which the database's port does not allow",
    edits: [{ file: SLOT_WRITER, find: "seq: seq + 1,", replace: "seq," }],
    scenario: "calm",
    caughtBy: ["contract"]
  },
  {
    name: "fold-reads-a-clock",
    doc: "the fold takes something from elsewhere than the log",
    edits: [
      {
        file: "core/log/state/topic-log.ts",
        find: "    this.createdAtMs = created.createdAtMs\n",
        replace: "    this.createdAtMs = Math.floor(performance.now())\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["folds-agree"]
  },
  {
    name: "producer-id-twice",
    doc: "an agent gives one producer id to two clients",
    edits: [{ file: "core/produce/producer-ids.ts", find: "      return next++\n", replace: "      return next\n" }],
    scenario: "calm",
    caughtBy: ["producer-ids"]
  },
  {
    name: "other-buckets-not-asked",
    doc: "a segment that the nearest bucket lacks is not read elsewhere",
    edits: [
      {
        file: "replication/quorum/segment-reader.ts",
        find: "    .map((candidate) => candidate.state)\n",
        replace: "    .map((candidate) => candidate.state)\n    .slice(0, 1)\n"
      },
      // Otherwise the consumer's retry would go to another bucket.
      amplifier({ file: "replication/quorum/segment-reader.ts", find: "left.place - right.place || ", replace: "" })
    ],
    // Repair restores a missing copy, but not one that tiering has deleted.
    scenario: "zones",
    caughtBy: ["acknowledged-lost"]
  },
  {
    name: "barrier-dies",
    doc: "the first failed read of the log's tail ends the loop that serves linearizable questions",
    edits: [
      {
        file: LOG_TAIL,
        find: "        for (const wait of requested) Deferred.doneUnsafe(wait.done, exit)\n        continue\n",
        replace: "        for (const wait of requested) Deferred.doneUnsafe(wait.done, exit)\n        return\n"
      }
    ],
    scenario: "database",
    caughtBy: ["liveness", "acknowledged-lost"]
  },
  {
    name: "handler-throws",
    doc: "a request hits a defect",
    edits: [
      {
        file: "core/agent/handlers/22-init-producer-id.ts",
        find: '  if (request.transactionalId === "") return',
        replace:
          '  if (request.transactionalId === null) throw new Error("a defect")\n  if (request.transactionalId === "") return'
      }
    ],
    scenario: "calm",
    caughtBy: ["healthy"]
  },
  {
    name: "budget-not-released",
    doc: "the memory of a produce request stays reserved",
    edits: [
      {
        file: "core/agent/handlers/00-produce.ts",
        find: "(outcomes) => {\n    releaseBudget()\n",
        replace: "(outcomes) => {\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["bounded"]
  },
  {
    name: "memory-without-a-gate",
    doc: "segments are taken however many runs are in memory",
    edits: [
      {
        file: "core/log/sequencer/command-queue.ts",
        find: "return this.state.residentRuns + runCount <= this.refuseAbove()",
        replace: "return runCount >= 0"
      },
      withScenario({ activeMs: [12_000, 12_000] }),
      withProducers({ pauseMs: 100 }),
      withOnlyFaults({
        ...THROUGHOUT,
        fault: { kind: "database-fault", fault: "refused", chance: 1, operations: ["writeIndexPages"] }
      })
    ],
    scenario: "database",
    caughtBy: ["bounded"]
  },
  {
    name: "epoch-of-yesterday",
    doc: "a sequencer appends in the first epoch for ever",
    edits: [
      {
        file: PIPELINE,
        find: "{ epoch: tail.state.epoch,",
        replace: "{ epoch: Math.min(1, tail.state.epoch),"
      }
    ],
    scenario: "kills",
    caughtBy: ["chain", "healthy"]
  },
  {
    name: "sent-again-in-any-order",
    doc: "what a lost stream took is sent again, the last first",
    edits: [
      {
        file: SUBMITTER,
        find: "for (const pending of this.unresolved) this.unsent.add(pending)",
        replace: "for (const pending of this.unresolved.toReversed()) this.unsent.add(pending)"
      }
    ],
    scenario: "kills",
    caughtBy: ["fenced", "order"]
  },
  {
    name: "pages-not-written",
    doc: "the log is said to be in index pages that nobody wrote",
    edits: [
      {
        file: "core/log/upkeep/window-pages.ts",
        find: "      if (batch.pages.length > 0) yield* parts.store.writeIndexPages(batch.pages)\n",
        replace: ""
      },
      WITHOUT_FLUSH_CHECK
    ],
    scenario: "calm",
    caughtBy: ["paged"]
  },
  ...LANE_MUTATIONS,
  ...SEQUENCE_MUTATIONS,
  ...BUFFER_MUTATIONS,
  ...CLOCK_MUTATIONS,
  ...COMPACTION_MUTATIONS,
  ...GROUP_MUTATIONS,
  ...REPAIR_MUTATIONS,
  ...SCRUB_MUTATIONS,
  ...OPERATOR_MUTATIONS,
  ...PIPELINE_MUTATIONS,
  ...FAILOVER_MUTATIONS,
  ...FLUSH_MUTATIONS,
  ...RELAY_MUTATIONS,
  ...ROLE_MUTATIONS,
  ...LIST_MUTATIONS,
  ...LOG_START_MUTATIONS,
  ...GARBAGE_COLLECTION_MUTATIONS,
  ...REWRITE_MUTATIONS,
  ...MOVE_MUTATIONS,
  ...PLACEMENT_MUTATIONS,
  ...LOST_COPY_MUTATIONS,
  ...MIRROR_MUTATIONS,
  ...NAME_MUTATIONS,
  ...MIGRATION_MUTATIONS,
  ...SNAPSHOT_MUTATIONS,
  ...SHARE_MUTATIONS,
  ...SWARM_MUTATIONS,
  ...ARCHIVE_MUTATIONS,
  ...TRANSACTION_MUTATIONS
]
