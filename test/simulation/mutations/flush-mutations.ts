/** Mutations of the concurrent and delegated writing of index pages. */
import { AGENTS_LAG, WITHOUT_FAULTS, WITHOUT_FLUSH_CHECK, withScenario } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

const WINDOW_FLUSHER = "core/log/upkeep/window-flusher.ts"
const WINDOW_PAGES = "core/log/upkeep/window-pages.ts"
const DELEGATION = "core/log/upkeep/delegation.ts"
const TASK_SERVER = "core/log/upkeep/task-server.ts"

const mutation = (name: string, doc: string, ...edits: Mutation["edits"]): Mutation => ({
  name,
  doc,
  edits: [...edits, WITHOUT_FLUSH_CHECK],
  scenario: "delegation",
  caughtBy: ["paged", "listed"]
})

export const FLUSH_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    ...mutation(
      "indexed-before-all-shares",
      "the sequencer appends `indexed` while the last share is still being written",
      {
        file: WINDOW_FLUSHER,
        find: "      progress.written = yield* delegation?.perform(task, locally, onWritten) ?? locally\n",
        replace:
          '      const work = delegation?.perform(task, locally, onWritten) ?? locally\n      const isLast = task.kind === "pages" && progress === flush.tasks.at(-1)\n      progress.written = yield* (isLast ? Effect.as(Effect.forkDetach(Effect.ignore(work)), 0) : work)\n'
      }
    )
  },
  {
    ...mutation("indexed-after-failed-share", "the sequencer appends `indexed` although a share has failed", {
      file: WINDOW_FLUSHER,
      find: "    if (failures.length > 0) return yield* failures[0]!\n",
      replace: ""
    })
  },
  {
    ...mutation("share-resumed-too-far", "a share that has failed resumes after the pages that were not written", {
      file: WINDOW_PAGES,
      find: "      if (isOvertaken(parts.state(), parts.window)) break\n",
      replace: "      if (isOvertaken(parts.state(), parts.window)) break\n      next = batch.next\n"
    })
  },
  mutation("failed-delegate-trusted", "a task counts as complete although its delegate has refused or failed", {
    file: DELEGATION,
    find: '    if (reply.kind === "done") return reply\n',
    replace: "    if (reply.kind) return { result: 0, ...reply }\n"
  }),
  {
    ...mutation(
      "lagging-delegate-works",
      "a delegate performs a task although it has not applied the task's window",
      { file: TASK_SERVER, find: "    if (before !== undefined) return failed(before)\n", replace: "" },
      { file: TASK_SERVER, find: "after === undefined ?", replace: "after !== null ?" },
      AGENTS_LAG,
      withScenario({ knobs: { logPollUpdatedMs: 3_000, delegatedRunsMin: 0 } }),
      WITHOUT_FAULTS
    )
  }
]
