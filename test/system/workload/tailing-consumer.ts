/** Runs kcat continuously, to read a topic of numbered records as they arrive, through any faults. */
import { strict as assert } from "node:assert"
import { join } from "node:path"
import { eachLine, start, stop } from "../../peers/child-process.ts"
import { type ConsumedRecord } from "../../peers/record-frames.ts"
import { until } from "../../support/until.ts"
import { type Acknowledgement, numberedFault } from "./numbered-records.ts"
import { type Context } from "../system-test.ts"

const deadlineMs = 60_000

export interface TailingConsumer {
  /** The records that it has read so far. */
  readonly seen: readonly ConsumedRecord[]
  /**
   * Call this after the last acknowledgement. It waits for the remaining records, verifies all, and returns their
   * count.
   */
  readonly sawAll: (acknowledged: readonly Acknowledgement[]) => Promise<number>
}

export function startTailing(context: Context, bootstrap: string, topic: string): TailingConsumer {
  const seen: ConsumedRecord[] = []
  const args = ["-C", "-q", "-u", "-b", bootstrap, "-t", topic, "-o", "beginning", "-f", "%p %o %s\\n"]
  const running = start("kcat", args, {
    logFile: join(context.dir, `consumer-${topic}.log`),
    onStdout: eachLine((line) => {
      const [partition, offset, value = ""] = line.split(" ")
      seen.push({
        partition: Number(partition),
        offset: Number(offset),
        key: Buffer.alloc(0),
        value: Buffer.from(value)
      })
    })
  })
  context.onEnd(async () => await stop(running))
  return {
    seen,
    sawAll: async (acknowledged) => {
      await until("the consumer has seen everything", deadlineMs, () => {
        assert(running.isRunning(), "the consumer has ended")
        return seen.length >= acknowledged.length
      })
      await stop(running)
      assert.equal(numberedFault(acknowledged, seen), undefined, `${topic}, read as it came`)
      return seen.length
    }
  }
}
