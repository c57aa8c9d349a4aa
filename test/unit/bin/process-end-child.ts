/**
 * The child process of process-end.slow.test.ts: `node process-end-child.ts MODE DIRECTORY CODE`.
 *
 * It exits with CODE while a thread is blocked opening the named pipe DIRECTORY/hanging. MODE selects that thread: a
 * bucket's GET thread (`get`), one of libuv's threads (`system-call`), or none (`nothing`). The process prints how long
 * the exit took on a simulated clock.
 */
import { open, writeSync } from "node:fs"
import { join } from "node:path"
import { Deferred, Effect } from "effect"
import { runningThreads } from "#backends/running-threads.ts"
import * as fs from "#backends/object/directory/store.ts"
import { endProcess } from "../../../bin/process/process-end.ts"

const [mode, directory, code] = process.argv.slice(2) as [string, string, string]

await Effect.runPromise(
  Effect.scoped(
    Effect.gen(function* () {
      if (mode === "system-call") return open(join(directory, "hanging"), "r", () => {})
      const store = yield* fs.make({ bucket: "sick", directory, fsync: false })
      yield* store.put(`${process.pid}`, [])
      yield* store.get(`${process.pid}`)
      if (mode === "nothing") return
      yield* Effect.forkDetach(Effect.ignore(store.get("hanging")), { startImmediately: true })
      // A second thread serves this GET. It starts only after the first thread has been blocked for some time.
      const isAnswered = yield* Deferred.make<void>()
      const readOn = Effect.andThen(Effect.ignore(store.get(`${process.pid}`)), Deferred.succeed(isAnswered, undefined))
      while (!(yield* Deferred.isDone(isAnswered))) {
        yield* Effect.forkDetach(readOn, { startImmediately: true })
        yield* Effect.sleep(20)
      }
    })
  )
)

// Time passes only while nothing but the hanging call is left, so a busy machine cannot make a healthy thread look
// stuck.
const isOnlyHanging = (): boolean => mode !== "nothing" && runningThreads().length === (mode === "get" ? 1 : 0)
let nowMs = 0
performance.now = () => (isOnlyHanging() ? (nowMs += 100) : nowMs)
process.once("exit", () => writeSync(1, String(nowMs)))
endProcess(Number(code))
