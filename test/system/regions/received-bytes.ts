/** Uses `ss` to measure how many bytes each local process has received on each of its TCP connections. */
import { run } from "../../peers/child-process.ts"

/** Keyed by pid, and then by the connection's local port. `port` is the remote port. */
export type ReceivedBytes = ReadonlyMap<number, ReadonlyMap<number, { readonly port: number; readonly bytes: number }>>

const deadlineMs = 10_000

export async function receivedBytes(): Promise<ReceivedBytes> {
  const { stdout } = await run("ss", ["-tnpiOH", "state", "established"], { deadlineMs })
  const received = new Map<number, Map<number, { readonly port: number; readonly bytes: number }>>()
  for (const line of stdout.toString().split("\n")) {
    const [, own, port, pid] = /:(\d+) +\S+:(\d+) +users:.*?pid=(\d+)/.exec(line) ?? []
    if (pid === undefined) continue
    const connections = received.get(Number(pid)) ?? new Map()
    const bytes = Number(/bytes_received:(\d+)/.exec(line)?.[1] ?? 0)
    received.set(Number(pid), connections.set(Number(own), { port: Number(port), bytes }))
  }
  return received
}
