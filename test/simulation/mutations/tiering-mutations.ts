/** Mutations of what moves segments from zones to regional buckets, and of who reads them there. */
import { type Mutation } from "./mutation.ts"

const COPIER = "replication/copies/tiering/copier.ts"
const SOURCE_CLEANER = "replication/copies/tiering/source-cleaner.ts"
const EXPECTED = "replication/copies/expected.ts"

/** Without it a wrong note does no harm, and would not be noticed. */
const NO_VERIFY_COPIES: Mutation["edits"] = [
  {
    file: SOURCE_CLEANER,
    find: '(finding.kind === "missing" || finding.kind === "wrong-size")',
    replace: '(finding.kind === "wrong-size")'
  },
  {
    file: SOURCE_CLEANER,
    find: "if (yield* hasObject(target, head)) continue",
    replace: "if ((yield* hasObject(target, head)) || true) continue"
  }
]

export const MOVE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "emptied-by-time",
    doc: "zones are emptied when the hold is over, whatever has moved",
    edits: [
      ...NO_VERIFY_COPIES,
      {
        file: SOURCE_CLEANER,
        find: "leavesBefore(set, yield* readMovedThrough(tiering, set),",
        replace: "leavesBefore(set, Infinity,"
      }
    ],
    scenario: "zones",
    caughtBy: ["moved"]
  },
  {
    name: "emptied-by-one-of-two",
    doc: "zones are emptied of what is in one of the buckets that they move to",
    edits: [
      ...NO_VERIFY_COPIES,
      { file: SOURCE_CLEANER, find: "  let movedMs = Infinity\n", replace: "  let movedMs = 0\n" },
      { file: SOURCE_CLEANER, find: "movedMs = Math.min(movedMs,", replace: "movedMs = Math.max(movedMs," }
    ],
    scenario: "zones",
    caughtBy: ["moved"]
  },
  {
    name: "moved-without-the-stuck",
    doc: "a segment of which no source answered counts as moved",
    edits: [
      ...NO_VERIFY_COPIES,
      {
        file: COPIER,
        find: "  stuck.set(segmentId, segment)\n",
        replace: '  if (result.kind !== "failed") stuck.set(segmentId, segment)\n'
      }
    ],
    scenario: "zones",
    caughtBy: ["moved", "healthy"]
  },
  {
    name: "moved-without-memory",
    doc: "segments that only runs in memory refer to are not moved",
    edits: [
      ...NO_VERIFY_COPIES,
      {
        file: COPIER,
        find: "const residents = [...segments]",
        replace: "const residents = [...segments].slice(0, 0)"
      }
    ],
    scenario: "zones",
    caughtBy: ["moved", "healed"]
  },
  {
    name: "moved-before-it-is-settled",
    doc: "what can still be committed counts as moved",
    edits: [
      ...NO_VERIFY_COPIES,
      { file: COPIER, find: "periodOf(throughMs + 1)", replace: "periodOf(tiering.nowMs() - 2_000)" }
    ],
    scenario: "zones",
    caughtBy: ["moved", "durable-before-log"]
  },
  {
    name: "emptied-without-a-last-look",
    doc: "what is noted as moved is believed when zones are emptied, whatever was lost since",
    edits: NO_VERIFY_COPIES,
    scenario: "zones",
    caughtBy: ["moved"]
  },
  {
    name: "nobody-empties",
    doc: "agents think that zones are emptied by each other",
    edits: [{ file: SOURCE_CLEANER, find: "if (!tiering.isMine(set, name)) {", replace: 'if (name !== "") {' }],
    scenario: "zones",
    caughtBy: ["moved"]
  },
  {
    name: "rows-forgotten-by-age",
    doc: "a missing copy is forgotten when its segment is old, whether it has moved or not",
    edits: [{ file: EXPECTED, find: "return createdAtMs < movedMs ?", replace: "return movedMs >= 0 ?" }],
    scenario: "zones",
    caughtBy: ["healed"]
  },
  {
    name: "read-where-it-was-written",
    doc: "readers look for segments in the zones only",
    edits: [
      {
        file: "replication/quorum/segment-reader.ts",
        find: "[...(set?.moveTargets ?? []), ...(set?.leaving ?? [])]",
        replace: "set?.leaving ?? []"
      }
    ],
    scenario: "zones",
    caughtBy: ["acknowledged-lost"]
  },
  {
    name: "read-where-it-should-be",
    doc: "readers do not look in the other buckets where a segment has not moved in time",
    edits: [
      {
        file: "replication/quorum/segment-reader.ts",
        find: "  return [...candidates]\n",
        replace:
          "  return [...candidates]\n    .filter((state) => (set?.moveTargets.length ?? 0) === 0 || !unlikely.includes(state.bucket.name))\n"
      }
    ],
    scenario: "zones",
    caughtBy: ["acknowledged-lost"]
  }
]
