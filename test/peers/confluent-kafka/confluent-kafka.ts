/**
 * Runs client.py with Debian's python3-confluent-kafka.
 *
 * It must use the system's Python. Another Python on the PATH would not find Debian's modules.
 */
import { fileURLToPath } from "node:url"
import { isInstalled, run } from "../child-process.ts"
import { type ConsumedRecord, decodeFrames, encodeFrames, type InputRecord, type TopicTask } from "../record-frames.ts"

export const systemPython = "/usr/bin/python3"
export const confluentClient = fileURLToPath(new URL("client.py", import.meta.url))

export function confluentMissing(): string | undefined {
  if (isInstalled(systemPython, ["-c", "import confluent_kafka"])) return undefined
  return "python3-confluent-kafka is missing: apt-get install python3-confluent-kafka"
}

export async function confluentProduce(
  options: TopicTask & { readonly records: readonly InputRecord[] }
): Promise<void> {
  await run(systemPython, [confluentClient, "produce", options.bootstrap, options.topic], {
    deadlineMs: options.deadlineMs,
    input: encodeFrames(options.records)
  })
}

export async function confluentConsume(options: TopicTask): Promise<ConsumedRecord[]> {
  const args = [confluentClient, "consume", options.bootstrap, options.topic]
  return decodeFrames((await run(systemPython, args, { deadlineMs: options.deadlineMs })).stdout)
}

/** Uses the admin client to create a topic, add partitions, query it and delete it. Fails with the client's error. */
export async function confluentAdmin(options: TopicTask): Promise<void> {
  const args = [confluentClient, "admin", options.bootstrap, options.topic]
  await run(systemPython, args, { deadlineMs: options.deadlineMs })
}
