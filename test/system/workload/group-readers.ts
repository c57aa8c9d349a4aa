/**
 * A group of kafkajs consumers, one in each region, that records the values it has read.
 *
 * The consumers run in a separate process (group-reader-process.ts). A consumer that is stopped while its broker list
 * changes can retry forever in a busy loop, which starves everything else in its process.
 */
import { fork } from "node:child_process"
import { fileURLToPath } from "node:url"
import { Kafka, logLevel } from "kafkajs"

export interface GroupReaders {
  readonly read: ReadonlySet<string>
  /** The total number of times that the consumers have joined the group. */
  readonly joins: () => number
  /** The errors with which consumers crashed and restarted. */
  readonly crashes: ReadonlyArray<string>
  readonly stop: () => Promise<void>
}

export type ReaderEvent =
  | { readonly kind: "started" | "joined" }
  | { readonly kind: "read"; readonly values: ReadonlyArray<string> }
  | { readonly kind: "crashed" | "failed"; readonly why: string }

const program = fileURLToPath(new URL("group-reader-process.ts", import.meta.url))
const leaveMs = 5_000

export const kafkaAt = (bootstrap: string): Kafka =>
  new Kafka({ clientId: "outage", brokers: bootstrap.split(","), logLevel: logLevel.NOTHING, retry: { retries: 20 } })

export async function startReaders(
  bootstrap: readonly string[],
  topics: readonly string[],
  onEnd: (end: () => Promise<void>) => void
): Promise<GroupReaders> {
  const read = new Set<string>()
  let joins = 0
  const crashes: string[] = []
  const child = fork(program, [JSON.stringify({ bootstrap, topics })], {
    stdio: ["ignore", "ignore", "inherit", "ipc"]
  })
  const ended = new Promise<void>((resolve) => void child.once("exit", () => resolve()))
  const stop = async (): Promise<void> => {
    if (child.connected) child.send("stop")
    const late = setTimeout(() => child.kill("SIGKILL"), leaveMs)
    await ended
    clearTimeout(late)
  }
  onEnd(stop)
  await new Promise<void>((resolve, reject) => {
    child.once("exit", (code) => reject(new Error(`the readers ended with ${code}`)))
    child.on("message", (event: ReaderEvent) => {
      if (event.kind === "started") resolve()
      else if (event.kind === "joined") joins++
      else if (event.kind === "read") for (const value of event.values) read.add(value)
      else if (event.kind === "crashed") crashes.push(event.why)
      else reject(new Error(event.why))
    })
  })
  return { read, joins: () => joins, crashes, stop }
}
