/** Runs the short compatibility scenarios on three regions, and the differential replays against a real Kafka. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { countLines, runBench, totalOf } from "../../compat/bench.ts"
import { replayPair } from "../../compat/differential/pair.ts"
import { type ReplayOptions, type Replayed, replay } from "../../compat/differential/replay.ts"
import { scenarios } from "../../compat/scenarios.ts"
import { testSeed } from "../../support/random-runs.ts"
import { type Context, type SystemTest } from "../system-test.ts"

export const compatibility: SystemTest = {
  name: "compatibility: real clients' groups, admin clients and tools over three regions",
  // A scenario with a missing requirement is skipped on its own, and the output names the requirement.
  needs: [],
  deadlineMs: 600_000,
  run: async ({ dir, say, startCluster }) => {
    const { bootstrap } = await startCluster()
    const counts = await runBench({
      bootstrap,
      dir: join(dir, "scenarios"),
      scenarios: scenarios.filter(({ isBrief }) => isBrief === true),
      jobs: 3,
      deadlineMs: 240_000,
      say
    })
    for (const line of countLines(counts)) say(line)
    assert.equal(totalOf(counts).failed, 0, "scenarios failed")
  }
}

export const differential: SystemTest = {
  name: "differential replay: answers as Apache Kafka's",
  needs: ["kafka", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const { unused } = await compare(context, "written")
    assert.deepEqual(unused, [], "allowed differences that are no longer met")
  }
}

export const oldVersionsReplay: SystemTest = {
  name: "differential replay: old request versions, answered as by Apache Kafka 3.9",
  needs: ["kafka", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const { unused } = await compare(context, "old")
    assert.deepEqual(unused, [], "allowed differences that are no longer met")
  }
}

export const generatedReplay: SystemTest = {
  name: "differential replay: generated sequences of requests, answered as by Apache Kafka",
  needs: ["kafka", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    await compare(context, { first: testSeed(), count: 1_000 })
  }
}

async function compare({ dir, say, onEnd }: Context, input: ReplayOptions["input"]): Promise<Replayed> {
  const pair = await replayPair(dir, input === "old" ? "Kafka 3.9" : "Kafka 4")
  onEnd(pair.stop)
  const replayed = await replay({ ...pair, input, concurrency: 64, say })
  const { failures, notServed, requests, sequences, perMinute } = replayed
  say(`${sequences} sequences with ${requests} requests, ${perMinute} a minute`)
  assert.equal(failures.length, 0, `${failures.length} kinds of differences`)
  assert.deepEqual(notServed, [], "APIs that Meridian does not serve")
  return replayed
}
