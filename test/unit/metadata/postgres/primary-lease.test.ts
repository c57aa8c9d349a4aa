/**
 * Goal: a write vouches only for reads on its own server, and only for a limited time from its start.
 * Method: scripted statements and clocks. test/postgres/replaced-primary.test.ts has the tests with real servers.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { PrimaryLease } from "#backends/metadata/postgres/primary-lease.ts"
import { logStatements, memberStatements } from "#backends/metadata/postgres/statements.ts"

const { postgresLeaseMs } = metadataStoreLimits

/** The writes that reads request go to the server `new`, as behind a pooler that also keeps sessions on `old`. */
const start = () => {
  const time = { monotonicMs: 0, suspendedMs: 0 }
  const clock = {
    monotonicTimeNanosUnsafe: () => BigInt(time.monotonicMs * 1e6),
    currentTimeMillisUnsafe: () => time.monotonicMs + time.suspendedMs
  }
  const on =
    (serverKey: string, durationMs = 0) =>
    async () => {
      time.monotonicMs += durationMs
      return { rows: [], count: 1, durationMs, serverKey }
    }
  const lease = new PrimaryLease({ call: (_, body) => Effect.promise(() => body(on("new"))) }, clock)
  return {
    time,
    write: (server: string, durationMs?: number) => lease.guard(on(server, durationMs))(memberStatements.renew),
    read: (server: string, durationMs?: number) =>
      lease
        .guard(on(server, durationMs))(logStatements.tail)
        .then(
          () => "served",
          ({ message }) => message
        )
  }
}

const REFUSED = "the database's server has changed during a read"

it("a lease counts from the start of the write to the start of the read", async () => {
  const { write, read } = start()
  await write("old", postgresLeaseMs - 1)
  assert.equal(await read("old", 1), "served")
  assert.equal(await read("old"), REFUSED)
  assert.equal(await read("new"), "served")
})

it("a write on another server vouches for nothing", async () => {
  const { write, read } = start()
  await write("new")
  assert.equal(await read("old"), REFUSED)
})

it("a lease ends while the machine is suspended", async () => {
  const { time, write, read } = start()
  await write("old")
  time.suspendedMs += postgresLeaseMs
  assert.equal(await read("old"), REFUSED)
})
