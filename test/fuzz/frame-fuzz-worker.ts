/** A worker thread of frames.slow.test.ts. It runs the episodes that it is given, and reports each result. */
import { parentPort, workerData } from "node:worker_threads"
import { type FrameFuzzWork, runEpisode } from "./frame-fuzzer.ts"

/**
 * Half of all frames cause an error, and their stack traces go unread. To see full traces, run a failing seed alone.
 */
Error.stackTraceLimit = 4

const { seeds, framesPerEpisode } = workerData as FrameFuzzWork

for (const seed of seeds) parentPort!.postMessage(await runEpisode({ seed, frames: framesPerEpisode }))
