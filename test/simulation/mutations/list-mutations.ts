/** Mutations of what sees to it that every segment is in memory or in a list. */
import { amplifier, THROUGHOUT, withOnlyFaults, WITHOUT_FLUSH_CHECK } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const WINDOW_FLUSHER = "core/log/upkeep/window-flusher.ts"
const WINDOW_LISTS = "core/log/upkeep/window-lists.ts"

export const LIST_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "listed-when-gone",
    doc: "a window's lists are written after the entry that lets its runs leave memory",
    edits: [
      {
        file: WINDOW_FLUSHER,
        find: '    tasks.unshift(this.prepare({ kind: "lists", window }))\n',
        replace: ""
      },
      {
        file: WINDOW_FLUSHER,
        find: "    this.flushedRuns += flush.runCount\n",
        replace: '    yield* makeTaskWriter(this.parts, { kind: "lists", window })\n'
      }
    ],
    scenario: "calm",
    caughtBy: ["listed"]
  },
  {
    name: "lists-unsure",
    doc: "an attempt that was cut off thinks that its last lists are there, and the next one goes on behind them",
    edits: [
      {
        file: WINDOW_LISTS,
        find: "  Effect.map(parts.store.writeSegmentLists(batch), () => {\n",
        replace: "  Effect.map(((last = batch.at(-1)), parts.store.writeSegmentLists(batch)), () => {\n"
      },
      WITHOUT_FLUSH_CHECK,
      withOnlyFaults({
        ...THROUGHOUT,
        fault: { kind: "database-fault", fault: "refused", chance: 0.4, operations: ["writeSegmentLists"] }
      })
    ],
    scenario: "database",
    caughtBy: ["listed"]
  },
  {
    name: "lists-said-to-be-whole",
    doc: "each window says that lists are whole from the first one on",
    edits: [
      {
        file: WINDOW_LISTS,
        find: "  if (after === 0 && last === undefined) yield listsBegin(shard)\n",
        replace: "  if (after >= 0 && last === undefined) yield listsBegin(shard)\n"
      },
      // In every seed, an older version has flushed the first window.
      amplifier({
        file: "test/simulation/outside/database.ts",
        find: '"older program").chance(0.15)',
        replace: '"older program").chance(1)'
      })
    ],
    scenario: "calm",
    caughtBy: ["listed"]
  },
  {
    name: "few-entries-never-listed",
    doc: "only the number of entries makes a window due",
    edits: [
      {
        file: WINDOW_FLUSHER,
        find: "    if (residentRuns + rewrites.unlisted.length > 0 && ageMs >= options.maxMs) return true\n",
        replace: ""
      }
    ],
    scenario: "calm",
    caughtBy: ["listed"]
  },
  {
    name: "no-rest",
    doc: "a window is due when it is old, whether there is anything in memory or not",
    edits: [
      {
        file: WINDOW_FLUSHER,
        find: "    if (residentRuns + rewrites.unlisted.length > 0 && ageMs >= options.maxMs) return true\n",
        replace: "    if (ageMs >= options.maxMs) return true\n"
      }
    ],
    scenario: "calm",
    caughtBy: ["listed"]
  }
]
