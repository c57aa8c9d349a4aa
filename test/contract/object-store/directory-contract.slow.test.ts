/** The object store contract on directory buckets. Method: object-store.contract.ts, in temporary directories. */
import { join } from "node:path"
import { Effect } from "effect"
import * as fs from "#backends/object/directory/store.ts"
import { temporaryDirectory } from "../metadata-store/files.ts"
import { objectStoreContract } from "./object-store.contract.ts"

const inDirectory = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  return yield* fs.make({ bucket: "test", directory: join(directory, "bucket"), fsync: true })
})

objectStoreContract({ name: "fs", make: inDirectory })
