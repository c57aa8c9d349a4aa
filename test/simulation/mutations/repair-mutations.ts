/** Mutations of what sees to it that a bucket gets what it missed. */
import { type Mutation } from "./mutation.ts"

const REPAIRER = "replication/copies/repair/repairer.ts"
const RECONCILE = "replication/copies/reconcile.ts"
const SEGMENT_WRITER = "replication/quorum/segment-writer.ts"

export const REPAIR_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "forgotten-without-copy",
    doc: "the row of a missing copy is forgotten though its bucket failed",
    edits: [
      {
        file: RECONCILE,
        find: "    return outcome.isSettled\n",
        replace: '    return outcome.isSettled || outcome.result?.kind === "failed"\n'
      }
    ],
    scenario: "buckets",
    caughtBy: ["healed"]
  },
  {
    name: "nobody-repairs",
    doc: "agents think that missing copies are each other's business",
    edits: [
      {
        file: REPAIRER,
        find: "share.includes(row.segmentId)",
        replace: "share.includes(row.segmentId) && false"
      }
    ],
    scenario: "buckets",
    caughtBy: ["healed"]
  },
  {
    name: "missing-copies-not-recorded",
    doc: "copies that fail after their segment was acknowledged are not recorded",
    edits: [
      {
        file: SEGMENT_WRITER,
        find: '  if (copy.write.phase === "acknowledged") reportMissing(writer, copy)\n  else failIfUnreachable',
        replace: '  if (copy.write.phase !== "acknowledged") failIfUnreachable'
      }
    ],
    scenario: "buckets",
    caughtBy: ["healed"]
  },
  {
    name: "damage-looks-sound",
    doc: "repair is content with size and footer of a copy of which a reader was given wrong bytes",
    edits: [
      {
        file: RECONCILE,
        find: "if (due.isDamaged === true && replace !== undefined)",
        replace: "if (due.isDamaged === true && replace !== undefined && retries === undefined)"
      },
      {
        file: RECONCILE,
        find: "{ engine, target, verify, replace }",
        replace: "{ engine, target, verify, replace, retries }"
      }
    ],
    scenario: "scrub",
    caughtBy: ["healed"]
  }
]
