/** Mutations of write forwarding, promotion, the reverse feed, rollback and the translation of offsets. */
import { amplifier, THROUGHOUT, withOnlyFaults } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

/** Half of the writes wait at the source, so that some are appended after a promotion has read the end offsets. */
const DELAYED_WRITES = [
  withOnlyFaults({ ...THROUGHOUT, fault: { kind: "source-fault", fault: "late", chance: 0.5 } }),
  amplifier({
    file: "test/simulation/outside/source/source-produce.ts",
    find: "[100, 12_000]",
    replace: "[2_000, 3_000]"
  })
]

export const MIGRATION_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "promotion-before-last-copy",
    doc: "a promotion does not wait until the last forwarded writes are copied",
    edits: [
      {
        file: "replication/mirror/ownership/held-seal.ts",
        find: "!isCaughtUp(compared.behind); round++",
        replace: "false; round++"
      }
    ],
    scenario: "migration-switches",
    caughtBy: ["both-logs"]
  },
  {
    name: "hold-never-lifted",
    doc: "the hold of an agent that has died stays forever",
    edits: [
      { file: "replication/mirror/mirrors.ts", find: "yield* Effect.ignore(endExpiredHolds(services))", replace: "" }
    ],
    scenario: "migration-switches",
    caughtBy: ["liveness"]
  },
  {
    name: "forwarded-without-barrier",
    doc: "an agent acknowledges every forwarded write that the source has accepted",
    edits: [
      {
        file: "replication/mirror/forward/stream.ts",
        find: 'if (fate === "copied") return',
        replace: "if (fate !== undefined) return"
      },
      ...DELAYED_WRITES
    ],
    scenario: "migration",
    caughtBy: ["both-logs"]
  },
  {
    name: "forwarded-sequences-forgotten",
    doc: "the log does not track the sequences of forwarded batches, so it accepts their retries after a promotion",
    edits: [
      {
        file: "replication/mirror/forward/copied-sequences.ts",
        find: "return forwarded.length === 0 ?",
        replace: "return forwarded.length >= 0 ?"
      }
    ],
    scenario: "migration",
    caughtBy: ["doubled", "both-logs", "fenced"]
  },
  {
    name: "retry-forwarded-after-rollback",
    doc: "the retry of a batch that Meridian has committed is forwarded after a rollback",
    edits: [
      { file: "replication/mirror/forward/stream.ts", find: "if (known !== undefined) return known", replace: "" },
      {
        file: "replication/mirror/forward/stream.ts",
        find: "if (mayOvertakeFirstBatch(this.state, summary) && !this.#isKnownAtSource(summary)) return behindFailure()",
        replace: ""
      }
    ],
    scenario: "migration",
    caughtBy: ["doubled", "fenced"]
  },
  {
    name: "first-batch-overtaken",
    doc: "a producer that the source does not know has several batches in flight",
    edits: [
      {
        file: "replication/mirror/forward/stream.ts",
        find: "if (previous !== undefined && !this.#isKnownAtSource(write.batch.summary)) return undefined",
        replace: ""
      },
      // Producers restart often, and the source refuses many of their first batches.
      amplifier({
        file: "test/simulation/migration/applications.ts",
        find: "RESTART_CHANCE = 0.02",
        replace: "RESTART_CHANCE = 1"
      }),
      withOnlyFaults({ ...THROUGHOUT, fault: { kind: "source-fault", fault: "refused", chance: 0.4 } })
    ],
    scenario: "migration",
    caughtBy: ["fenced", "order", "both-logs"]
  },
  {
    name: "same-ids-in-each-term",
    doc: "the producer ids at the source stay the same after a rollback",
    edits: [
      {
        file: "replication/mirror/source/source-producer-ids.ts",
        find: "((term * IDS_PER_TERM) % count)",
        replace: "0"
      }
    ],
    scenario: "migration",
    caughtBy: ["copied", "fenced", "feed-stop", "liveness"]
  },
  {
    name: "acknowledged-without-shift",
    doc: "a producer gets the source's offset although the two clusters have different offsets",
    edits: [
      {
        file: "replication/mirror/forward/stream.ts",
        find: "baseOffset: sourceOffset + shift",
        replace: "baseOffset: sourceOffset"
      }
    ],
    scenario: "migration",
    caughtBy: ["both-logs"]
  },
  {
    name: "rollback-before-last-feed",
    doc: "a rollback does not wait until the last records are fed",
    edits: [
      { file: "replication/mirror/ownership/rollback.ts", find: "yield* awaitFed(log.state, fed)", replace: "" },
      {
        file: "core/log/features/ownership/mirror-rules.ts",
        find: "return resumed.some((offset, index) => offset !== topic.partition(index)!.nextOffset)",
        replace: "return false"
      },
      // The wait before the hold leaves few records to feed, and the source's end offsets reveal a running feed.
      amplifier({
        file: "replication/mirror/ownership/rollback.ts",
        find: " && (yield* awaitBacklog(mirror, fed))",
        replace: ""
      }),
      amplifier({
        file: "replication/mirror/ownership/rollback.ts",
        find: "if (unexpected.length > 0) return unexpected",
        replace: ""
      }),
      // The source is slow to append the records of the feed.
      amplifier({
        file: "test/simulation/outside/source/source-produce.ts",
        find: "  const write = {",
        replace: '  if (clientId.endsWith("-feed")) yield* Effect.sleep(300)\n  const write = {'
      })
    ],
    scenario: "migration",
    caughtBy: ["both-logs"]
  },
  {
    name: "written-after-rollback",
    doc: "the sequencer accepts a client's batch that reaches it after a rollback",
    edits: [
      {
        file: "core/log/features/ownership/mirror-rules.ts",
        find: '? "held" : "mirrored"',
        replace: '? undefined : "mirrored"'
      }
    ],
    scenario: "migration-switches",
    caughtBy: ["one-writer"]
  },
  {
    name: "aborted-records-fed",
    doc: "the feed sends aborted records",
    edits: [
      {
        file: "replication/mirror/reverse/committed-reads.ts",
        find: "!isAborted(batch, endOffset - 1)",
        replace: "true"
      }
    ],
    scenario: "migration",
    caughtBy: ["fed"]
  },
  {
    name: "feed-finds-itself-foreign",
    doc: "after a failure, the feed takes its own batches at the source for those of a late writer",
    edits: [
      {
        file: "replication/mirror/reverse/source-scan.ts",
        find: "batchHeader.producerId(batches, at) !== producerId",
        replace: "producerId >= 0"
      }
    ],
    scenario: "migration",
    caughtBy: ["feed-stop"]
  },
  {
    name: "feed-misses-late-writer",
    doc: "the feed continues although the source has put its batch at an unexpected offset",
    edits: [
      {
        file: "replication/mirror/reverse/fed-partition.ts",
        find: " || baseOffset !== this.position.sourceOffset",
        replace: ""
      }
    ],
    scenario: "migration",
    caughtBy: ["feed-stop", "fed", "translated"]
  },
  {
    name: "first-fed-batch-overtaken",
    doc: "the feed sends several batches before the source knows its producer",
    edits: [
      {
        file: "replication/mirror/reverse/fed-partition.ts",
        find: "this.sent < this.#window",
        replace: "this.sent < feedLimits.batchesInFlight"
      }
    ],
    scenario: "migration-switches",
    caughtBy: ["fed"]
  },
  {
    name: "unfed-records-deleted",
    doc: "records are deleted before they are fed",
    edits: [
      {
        file: "core/log/features/feeds/feed-progress.ts",
        find: "feedProgressOf(state, partition)?.offset ?? Infinity",
        replace: "Infinity"
      }
    ],
    scenario: "migration-switches",
    caughtBy: ["fed"]
  },
  {
    name: "carried-records-fed",
    doc: "the feed sends the records that were carried over back to the source",
    edits: [
      { file: "replication/mirror/reverse/committed-reads.ts", find: " || isCarriedBatch(batch, 0)", replace: "" }
    ],
    scenario: "migration",
    caughtBy: ["fed"]
  },
  {
    name: "carried-twice",
    doc: "a step of a carry-over is accepted although another request has already taken it",
    edits: [
      {
        file: "core/log/features/offset-maps/carry-over.ts",
        find: "carriedOffsetOf(overlay, place) === step.afterOffset",
        replace: "true"
      }
    ],
    scenario: "migration-switches",
    caughtBy: ["doubled"]
  },
  {
    name: "offsets-not-translated",
    doc: "a committed offset is fed to the source without translation",
    edits: [
      {
        file: "replication/mirror/offsets/translation.ts",
        find: "Math.min(mapped, uncarried, ahead)",
        replace: "Math.min(offset, uncarried, ahead)"
      }
    ],
    scenario: "migration",
    caughtBy: ["translated"]
  },
  {
    name: "old-offset-fed",
    doc: "an old commit in Meridian overwrites a newer commit at the source",
    edits: [{ file: "replication/mirror/offsets/commit-order.ts", find: "|| here.hasMembers", replace: "|| true" }],
    scenario: "migration",
    caughtBy: ["translated"]
  },
  {
    name: "offset-skips-late-records",
    doc: "a group returns to the source behind late records that it has not consumed",
    edits: [
      {
        file: "replication/mirror/offsets/translation.ts",
        find: "Math.min(mapped, uncarried, ahead)",
        replace: "mapped"
      }
    ],
    scenario: "migration",
    caughtBy: ["translated"]
  }
]
