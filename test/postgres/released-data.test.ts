// Goal and method as of test/integration/upgrade/released-data.slow.test.ts, for a database on PostgreSQL: its dump is
// loaded into a new one.
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { it } from "@effect/vitest"
import { Effect } from "effect"
import { goOnWith, unpackReleasedData } from "../integration/upgrade/released-data.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { temporaryDirectory } from "../unit/bin/temporary-directory.ts"
import { serverUrl, temporaryDatabase } from "./postgres-store.ts"

it.live(
  "data of 61978b4 opens whole, and more is written to it",
  () =>
    Effect.gen(function* () {
      const url = yield* temporaryDatabase(serverUrl())
      const dir = temporaryDirectory()
      yield* Effect.promise(async () => {
        const expected = await unpackReleasedData("postgres", dir)
        await sql(url, readFileSync(join(dir, "metadata.sql"), "utf8"))
        const topology = join(dir, "topology.yaml")
        writeFileSync(topology, readFileSync(topology, "utf8").replace("DATABASE_URL", url))
        await goOnWith(dir, expected)
      })
    }),
  280_000
)
