/** Mutations of write forwarding, promotion, the reverse feed, rollback and the translation of offsets. */
import { type Mutation } from "./mutation.ts"

export const MIGRATION_MUTATIONS: ReadonlyArray<Mutation> = [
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
    firstSeed: 4,
    caughtBy: ["doubled"]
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
    name: "written-after-rollback",
    doc: "the sequencer accepts a client's batch that reaches it after a rollback",
    edits: [
      { file: "core/log/sequencer/mirror-rules.ts", find: '? "held" : "mirrored"', replace: '? undefined : "mirrored"' }
    ],
    scenario: "migration-switches",
    firstSeed: 3,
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
    firstSeed: 4,
    caughtBy: ["feed-stop"]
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
  }
]
