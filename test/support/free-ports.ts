/**
 * Allocates ports for servers that cannot listen on port 0. Such a server binds its port seconds after the allocation,
 * and again after a restart, so no other process may take the port in the meantime.
 *
 * Invariant: all ports are below the operating system's ephemeral ports, in a range that this process has claimed by
 * listening on the range's last port. No other test process uses a claimed range.
 */
import { createServer, type Server } from "node:net"

export interface PortRange {
  readonly first: number
  /** Releases the range. It is also released when the process exits. */
  readonly release: () => void
}

/** Enough for three regions, with room for a second playground. The last port is reserved for the claim. */
export const PORTS_PER_RANGE = 320
const FIRST = 11_000
const RANGES = 65

/** The search starts at the pid, to avoid the range of a just-exited process whose agents may still be running. */
let nextRange = process.pid

/** Claims a different range at each call. */
export const claimRange = async (): Promise<PortRange> => {
  for (let attempt = 0; attempt < RANGES; attempt++) {
    const first = FIRST + (nextRange++ % RANGES) * PORTS_PER_RANGE
    const server = await listening(first + PORTS_PER_RANGE - 1)
    if (server !== undefined) return { first, release: () => void server.close() }
  }
  throw new Error(`all ${RANGES} ranges of ports from ${FIRST} are claimed: are tests of earlier runs still there?`)
}

let singles: Promise<PortRange> | undefined
let given = 0

export const freePort = async (): Promise<number> => {
  const { first } = await (singles ??= claimRange())
  for (let attempt = 0; attempt < PORTS_PER_RANGE; attempt++) {
    const port = first + (given++ % PORTS_PER_RANGE)
    if (await isFree(port)) return port
  }
  throw new Error(`no free port among ${PORTS_PER_RANGE} from ${first}`)
}

export const isFree = async (port: number): Promise<boolean> => {
  const server = await listening(port)
  return server !== undefined && (await new Promise((resolve) => server.close(() => resolve(true))))
}

/** Listens on the port. Returns undefined if the port is in use. */
const listening = (port: number): Promise<Server | undefined> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).unref()
    server.once("error", () => resolve(undefined))
    server.listen(port, "127.0.0.1", () => resolve(server))
  })
