/** The metadata store contract on SQLite. Method: metadata-store.contract.ts, on temporary files. */
import { Effect } from "effect"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import { metadataStoreContract } from "./metadata-store.contract.ts"
import { temporaryFile } from "./files.ts"

metadataStoreContract({
  name: "sqlite",
  make: Effect.flatMap(temporaryFile, (file) => sqlite.make({ file, fsync: true }))
})
