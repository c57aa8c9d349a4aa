// Goal: what was released stays. Data that the program of 61978b4 wrote, to directories and SQLite, opens whole in today's, and
// clients go on where they were.
// Method: a copy of the golden data under three regions of today's program, as processes; all that clients can read is compared
// with what the old program answered.
import { assert, it } from "@effect/vitest"
import { BASE_MIN } from "#core/log/state/producer-id-ranges.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { goOnWith, unpackReleasedData } from "./released-data.ts"

it("data of 61978b4 opens whole: records, offsets, configs, quotas and groups; and more is written to it", async () => {
  const dir = temporaryDirectory()
  await goOnWith(dir, await unpackReleasedData("sqlite", dir))
})

it("data that each release has upgraded in turn opens whole, and the producers of each release continue", async () => {
  const dir = temporaryDirectory()
  const stored = await unpackReleasedData("sqlite", dir, "stepwise")
  assert.deepEqual(
    stored.producers!.map(({ producerId }) => producerId < BASE_MIN),
    [true, true, true, false]
  )
  await goOnWith(dir, stored)
})
