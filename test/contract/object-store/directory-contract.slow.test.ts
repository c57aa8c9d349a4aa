/** The object store contract on directory buckets. Method: object-store.contract.ts, in temporary directories. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { Effect } from "effect"
import * as fs from "#backends/object/directory/store.ts"
import { objectStoreContract } from "./object-store.contract.ts"

const inDirectory = Effect.gen(function* () {
  const directory = yield* Effect.acquireRelease(
    Effect.sync(() => mkdtempSync(join(tmpdir(), "meridian-object-store-"))),
    (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
  )
  return yield* fs.make({ bucket: "test", directory: join(directory, "bucket"), fsync: true })
})

objectStoreContract({ name: "fs", make: inDirectory })
