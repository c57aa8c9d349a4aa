/** Runs before every test file. */
import { Effect, Random } from "effect"
import { beforeEach } from "vitest"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import "../peers/idle-kafkajs.ts"
import { seededRandom } from "../support/seeded-random.ts"
import { testSeed } from "../support/random-runs.ts"

// Released buffers are overwritten, in this process and in the agents that it starts.
bufferPool.isPoisoning = true
process.env["MERIDIAN_POISON_BUFFERS"] = "1"

const defaultRandom = Effect.runSync(Random.Random)

// Seed the jitter of the product's retries and takeovers, so that tests are reproducible.
beforeEach(() => {
  defaultRandom.nextDoubleUnsafe = seededRandom(testSeed())
})

// Redirect the standard output of commands to the console, which vitest shows only if the test fails.
process.stdout.write = (text: string | Uint8Array, ...rest: Array<unknown>): boolean => {
  console.log(Buffer.from(text).toString().trimEnd())
  const onWritten = rest.find((argument) => typeof argument === "function")
  if (onWritten !== undefined) process.nextTick(onWritten)
  return true
}
