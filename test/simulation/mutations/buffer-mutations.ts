/** Mutations of the code that allocates pooled buffers or runs jobs on worker threads. */
import { type Mutation } from "./mutation.ts"

export const BUFFER_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "memory-used-again-too-early",
    doc: "a request's memory is reused before the open segment has copied its batches",
    edits: [
      {
        file: "core/produce/segment-lane.ts",
        find: "    lane.current.waiting.push(pending)\n",
        replace: "    lane.current.waiting.push(pending)\n    pending.noteCopied()\n"
      }
    ],
    scenario: "buckets",
    caughtBy: ["buffers"]
  },
  {
    name: "appended-in-validation-order",
    doc: "a request's batches join the segment as soon as they are validated, ahead of earlier requests",
    edits: [{ file: "core/agent/handlers/00-produce.ts", find: "if (!order.isFirst)", replace: "if (false)" }],
    scenario: "calm",
    caughtBy: ["order", "fenced"]
  },
  {
    name: "response-released-too-early",
    doc: "a fetch releases its records before its response has been written",
    edits: [{ file: "core/fetch/fetch-read.ts", find: "  hold(bufferPool.hold(allRecords.flat()))\n", replace: "" }],
    scenario: "calm",
    caughtBy: ["buffers"]
  },
  {
    name: "block-never-released",
    doc: "the cache does not release the blocks that it evicts",
    edits: [
      { file: "core/fetch/cache/block-cache.ts", find: "    bufferPool.release(held.block.bytes)\n", replace: "" }
    ],
    scenario: "calm",
    caughtBy: ["buffers"]
  }
]
