/** Checks that background puts have their own thread. The threads run a program that blocks at one key. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as Directory from "#backends/object/directory/store.ts"
import { inBackground } from "#core/ports/workers.ts"

/** The key `large` blocks its thread until the store is closed. */
const PROGRAM = `import { parentPort, workerData } from "node:worker_threads"
const flags = new Int32Array(workerData.abandoned)
parentPort.on("message", (requests) => {
  for (const { id, key } of requests) {
    while (key === "large" && Atomics.load(flags, flags.length - 1) === 0) Atomics.wait(flags, flags.length - 1, 0, 5)
    parentPort.postMessage([{ kind: "put", id }])
  }
})`

it.effect("completes a producer's put while a background put occupies its thread", () =>
  Effect.gen(function* () {
    const dir = mkdtempSync(join(tmpdir(), "meridian-background-puts-"))
    yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(dir, { recursive: true })))
    writeFileSync(join(dir, "program.mjs"), PROGRAM)
    const workerUrl = pathToFileURL(join(dir, "program.mjs"))
    const store = yield* Directory.make({ bucket: "b", directory: join(dir, "b"), fsync: false, workerUrl })
    const put = (key: string) => store.put(key, [Buffer.from("body")])
    // This put ends only after the background thread has loaded its program.
    yield* inBackground(put("first"))
    const large = yield* Effect.forkChild(inBackground(put("large")), { startImmediately: true })
    yield* put("small")
    assert.isUndefined(large.pollUnsafe())
  })
)
