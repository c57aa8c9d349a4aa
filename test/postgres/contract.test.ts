/**
 * The metadata store contract on PostgreSQL, at its default isolation and where all transactions are serializable, and on
 * CockroachDB where MERIDIAN_TEST_COCKROACHDB_URL names one. Method: metadata-store.contract.ts, each test on a new database.
 */
import { Effect } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { clockContract } from "../contract/metadata-store/clock.contract.ts"
import { metadataStoreContract } from "../contract/metadata-store/metadata-store.contract.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { optionsOf, POSTGRES_URL, serverOf, serverUrl, storeOn, temporaryDatabase } from "./postgres-store.ts"

const onServer = (...statements: ReadonlyArray<string>) => Effect.suspend(() => storeOn(serverUrl(), ...statements))
const withClock = Effect.gen(function* () {
  const database = yield* temporaryDatabase(serverUrl())
  const store = yield* postgres.make(optionsOf(serverOf(database)))
  const update = "UPDATE agents SET expires_at = expires_at + INTERVAL '1 minute'"
  return { store, setClockBack: Effect.promise(() => sql(database, update)) }
})
const cockroachdb = process.env["MERIDIAN_TEST_COCKROACHDB_URL"]

if (cockroachdb !== undefined) metadataStoreContract({ name: "cockroachdb", make: storeOn(cockroachdb) })
if (POSTGRES_URL !== undefined || cockroachdb === undefined) {
  metadataStoreContract({ name: "postgres", make: onServer() })
  clockContract("postgres", withClock)
  metadataStoreContract({
    name: "postgres, serializable",
    make: onServer("ALTER DATABASE DATABASE_NAME SET default_transaction_isolation = 'serializable'")
  })
}
