/** Mutations of what sees to it that a bucket gets what it missed. */
import { type Mutation } from "./mutation.ts"

const REPAIRER = "replication/copies/repair/repairer.ts"
const SEGMENT_WRITER = "replication/quorum/segment-writer.ts"

export const REPAIR_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "forgotten-without-copy",
    doc: "the row of a missing copy is forgotten though its bucket failed",
    edits: [
      {
        file: REPAIRER,
        find: "  return false\n})\n\nconst logLost",
        replace: '  return result.kind === "failed"\n})\n\nconst logLost'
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
        file: REPAIRER,
        find: "  const copied = row.isDamaged ? undefined : yield* copySegment(engine, address, target)\n",
        replace: "  const copied = yield* copySegment(engine, address, target)\n"
      }
    ],
    scenario: "scrub",
    caughtBy: ["healed"]
  }
]
