/**
 * Goal: a request with a long list takes a few round trips from a remote region, instead of one for each item or for
 * each few items.
 * Method: the requests of the benchmark `list-requests`, in simulated time, with shorter lists.
 */
import { assert, it } from "@effect/vitest"
import { measureListRequests } from "./workload/list-requests.ts"

/** A command takes about 220 ms, and a read of the database 80 ms. Each list is long enough to show a low concurrency. */
it.each([
  { subject: "topics", size: 512, msMax: 1_100 },
  { subject: "configs", size: 128, msMax: 1_300 },
  { subject: "records", size: 200, msMax: 900 },
  { subject: "shares", size: 160, msMax: 1_500 },
  { subject: "transactions", size: 32, msMax: 1_000 }
] as const)(
  "every request about $size $subject takes at most $msMax ms",
  async ({ subject, size, msMax }) => {
    const slow = [...(await measureListRequests(subject, size))].filter(([, { simulatedMs }]) => simulatedMs > msMax)
    assert.deepEqual(
      slow.map(([name, { simulatedMs }]) => `${name}: ${Math.round(simulatedMs)} ms`),
      []
    )
  },
  120_000
)
