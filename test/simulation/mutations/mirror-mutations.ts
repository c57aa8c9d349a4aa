/** Mutations of mirrors: of what copies, of what keeps copies apart from each other, and of who reads them. */
import { SEGMENTS_FAIL, WITHOUT_FAULTS } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

export const MIRROR_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "copied-anywhere",
    doc: "a copy is taken wherever its partition ends",
    edits: [
      {
        file: "core/log/features/ownership/mirror-rules.ts",
        find: "if (!isMirrored || copied.expectedOffset !== nextOffset) return",
        replace: "if (!isMirrored) return"
      }
    ],
    scenario: "mirror",
    caughtBy: ["copied"]
  },
  {
    name: "copier-never-asks",
    doc: "after a failed write a copier goes on, and does not ask the log where the copy ends",
    edits: [
      {
        file: "replication/mirror/copy/partition-copier.ts",
        find: "else this.#failure ??= why",
        replace: "else void why"
      },
      SEGMENTS_FAIL,
      // A fault could restart the copier.
      WITHOUT_FAULTS
    ],
    scenario: "mirror",
    caughtBy: ["liveness"]
  },
  {
    name: "loss-in-silence",
    doc: "what the source had deleted before it was copied is passed over, and nobody is told",
    edits: [
      {
        file: "replication/mirror/copy/partition-follower.ts",
        find: 'yield* kind === "lost"',
        replace: 'if (fromOffset < 0) yield* kind === "lost"'
      }
    ],
    scenario: "mirror",
    caughtBy: ["copied"]
  },
  {
    name: "open-is-committed",
    doc: "readers of committed records get those of open transactions",
    edits: [
      {
        file: "core/fetch/fetch-plan.ts",
        find: "const endOffset = lastStableOffsetOf(state)",
        replace: "const endOffset = state.highWatermark"
      }
    ],
    scenario: "mirror",
    caughtBy: ["copied"]
  },
  {
    name: "group-ahead-of-copy",
    doc: "positions of groups are copied before the records that they are behind",
    edits: [
      {
        file: "replication/mirror/sync/mirror-groups.ts",
        find: "groupOffset.offset <= (groupOffset.copiedEnd ?? -1)",
        replace: "groupOffset.offset >= 0"
      }
    ],
    scenario: "mirror",
    caughtBy: ["copied"]
  }
]
