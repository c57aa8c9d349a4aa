/** Mutations of what compares the log with the buckets, and deletes. */
import { amplifier, THROUGHOUT, withOnlyFaults } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const EXPECTATIONS = "replication/copies/expected.ts"
const REPLACEMENT = "replication/copies/copy-replacement.ts"
const BACKGROUND_SCRUB = "replication/copies/scrub/background-scrub.ts"

const DECIDED = "orphansToMs: isListed ? closedThroughMs : -1"

/** Agents look at what was created just now: else what they look at has settled, whatever they think of it. */
const SWEEP_TO_NOW: Mutation["edits"] = [
  {
    file: BACKGROUND_SCRUB,
    find: "  const toMs = periodOf(Math.max(0, closedThroughMs + 1))\n",
    replace: "  const toMs = periodOf(Math.max(0, closedThroughMs, scrub.nowMs()))\n"
  },
  { file: BACKGROUND_SCRUB, find: "    if (expected.closedThroughMs < beforeMs - 1) return undefined\n", replace: "" }
]

export const SCRUB_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "orphans-without-horizon",
    doc: "what is not referred to is an orphan at once, though it may still be committed",
    edits: [
      ...SWEEP_TO_NOW,
      { file: EXPECTATIONS, find: DECIDED, replace: "orphansToMs: isListed ? Number.MAX_SAFE_INTEGER : -1" }
    ],
    scenario: "scrub",
    caughtBy: ["referred-kept", "durable-before-log", "acknowledged-lost", "healthy", "healed"]
  },
  {
    name: "orphans-without-residents",
    doc: "only lists are asked what should exist: runs in memory are passed over, and with them what they say of settling",
    edits: [
      ...SWEEP_TO_NOW,
      { file: EXPECTATIONS, find: DECIDED, replace: "orphansToMs: isListed ? source.nowMs() - 2_000 : -1" },
      {
        file: EXPECTATIONS,
        find: "readSegments(source, residents.segments.values(), from)",
        replace: "readSegments(source, [], from)"
      }
    ],
    scenario: "scrub",
    caughtBy: ["referred-kept"]
  },
  {
    name: "damaged-deleted-first",
    doc: "a damaged copy is deleted and the sound one put, in two steps instead of one",
    edits: [
      {
        file: "replication/copies/copy-engine.ts",
        find: "store.replace(key, [bytes])",
        replace: "Effect.andThen(store.deleteMany([key]), store.put(key, [bytes]))"
      }
    ],
    scenario: "scrub",
    caughtBy: ["referred-kept"]
  },
  {
    name: "damage-believed-at-once",
    doc: "a copy is replaced because one read of it came back damaged",
    edits: [
      {
        file: REPLACEMENT,
        find: "    if (isSame) return undefined\n",
        replace: "    if (isSame || bytes !== undefined) return undefined\n"
      },
      {
        file: REPLACEMENT,
        find: "  const second = yield* verifyCopy(target, segment)\n",
        replace: "  const second = first\n"
      },
      amplifier({ file: BACKGROUND_SCRUB, find: "  deepRate: undefined,", replace: "  deepRate: scrub.engine.rate," }),
      withOnlyFaults({
        ...THROUGHOUT,
        fault: { kind: "bucket-fault", bucket: "us-east-1", fault: "corrupt", chance: 0.5 }
      })
    ],
    scenario: "scrub",
    caughtBy: ["referred-kept"]
  },
  {
    name: "scrub-skips-a-period",
    doc: "what has settled since the last look is passed over",
    edits: [
      {
        file: BACKGROUND_SCRUB,
        find: "    return beforeMs\n",
        replace: "    return toMs\n"
      },
      {
        file: BACKGROUND_SCRUB,
        find: "const isDue = intervalMs > 0 &&",
        replace: "if (intervalMs >= 0) return\n    const isDue ="
      }
    ],
    scenario: "scrub",
    caughtBy: ["orphans-gone", "healed"]
  },
  {
    name: "bucket-known-by-name",
    doc: "what was noted of a bucket is believed of the empty one in its place",
    edits: [
      {
        file: BACKGROUND_SCRUB,
        find: "    if (!isDue && wholeMs >= Math.max(begunAtMs, requestedAtMs)) return\n",
        replace: "    if (!isDue) return\n"
      },
      {
        file: "replication/buckets/incarnation.ts",
        find: '(id === "" ? bucket : `${bucket}@${id}`)',
        replace: '(id === "" ? bucket : bucket)'
      }
    ],
    scenario: "exchanged",
    caughtBy: ["healed"]
  },
  {
    name: "deleted-by-an-older-log",
    doc: "orphans are deleted though a bucket was used with a later log than the database has",
    edits: [
      {
        file: BACKGROUND_SCRUB,
        find: "(seen) => seen !== undefined && seen.later === undefined)",
        replace: "() => true)"
      }
    ],
    scenario: "scrub",
    caughtBy: ["referred-kept"]
  },
  {
    name: "orphans-are-kept",
    doc: "orphans are counted, and stay",
    edits: [
      {
        file: "replication/copies/scrub/bucket-scrub.ts",
        find: '  if (scrubber.repairs === "nothing" || deletable.length === 0 || !(yield* scrubber.isOurs(bucket))) return\n',
        replace: '  if (scrubber.repairs !== "now" || !(yield* scrubber.isOurs(bucket))) return\n'
      }
    ],
    scenario: "scrub",
    caughtBy: ["orphans-gone"]
  }
]
