/**
 * Goal: whatever frames come to the Kafka port, the agent answers or closes the connection with one log event; it
 * never falls, hangs, answers out of order, or keeps memory. Method: thousands of frames, good and mutated ones mixed, on
 * pipelined connections cut into pieces of any size, against a whole agent over memory stores
 * (frame-fuzzer.ts); each connection's fate is compared with what its bytes deserve (connection-script.ts).
 *
 * The same seed gives the same bytes: MERIDIAN_TEST_SEED=… npm test -- test/fuzz/frames.slow.test.ts.
 */
import { Worker } from "node:worker_threads"
import { assert, describe, it } from "vitest"
import { type EpisodeResult, type FrameFuzzWork } from "./frame-fuzzer.ts"
import { scaled, testSeed } from "../support/random-runs.ts"

/** Each has an agent of its own. */
const EPISODES = scaled(1)
const FRAMES_PER_EPISODE = Math.min(scaled(2_500), 10_000)
const THREADS = 2
/** A thread that needs more falls: its agent, all that its stores keep, and the checks. */
const HEAP_MEGABYTES_MAX = 512
/** JavaScript objects and buffers together, under garbage collection. */
const MEMORY_BYTES_MAX = 640 * 1_048_576

const runThread = (work: FrameFuzzWork): Promise<ReadonlyArray<EpisodeResult>> =>
  new Promise((resolve, reject) => {
    const results: Array<EpisodeResult> = []
    const worker = new Worker(new URL("frame-fuzz-worker.ts", import.meta.url), {
      workerData: work,
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MEGABYTES_MAX }
    })
    worker.on("message", (result: EpisodeResult) => results.push(result))
    worker.once("error", reject)
    worker.once("exit", (code) => (code === 0 ? resolve(results) : reject(new Error(`the thread ended with ${code}`))))
  })

describe("hostile frames", () => {
  it("are answered in order or close their connection with one log event, and leave nothing behind", async () => {
    const seed = testSeed()
    const seeds = Array.from({ length: EPISODES }, (_, index) => seed + index)
    const threads = Array.from({ length: Math.min(THREADS, EPISODES) }, (_, thread) =>
      runThread({
        seeds: seeds.filter((_seed, index) => index % THREADS === thread),
        framesPerEpisode: FRAMES_PER_EPISODE
      })
    )
    const results = (await Promise.all(threads)).flat()
    const total = (field: keyof EpisodeResult) => results.reduce((sum, result) => sum + result[field], 0)
    const frames = total("frames")
    assert.strictEqual(results.length, EPISODES, "every episode came to its end")
    assert.isAtLeast(frames, EPISODES * FRAMES_PER_EPISODE)
    assert.isAtLeast(total("answers"), frames / 4, "a good part gets behind the decoder")
    assert.isAtLeast(total("connections"), frames / 10, "a good part closes its connection")
    for (const { memoryBytes } of results) assert.isBelow(memoryBytes, MEMORY_BYTES_MAX)
  })
})
