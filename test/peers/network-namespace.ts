/**
 * Simulates a second host with a Linux network namespace. A veth pair connects it to this machine, which it can reach
 * by host name. It needs root. The addresses are reserved for documentation, so no real network uses them.
 */
import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Finished, run } from "./child-process.ts"

const HERE = "198.51.100.1"
const THERE = "198.51.100.2"
const NETWORK_BITS = 30
const DEADLINE_MS = 20_000

export interface NetworkNamespace {
  /** Runs a program in the namespace. */
  readonly run: (command: string, ...args: readonly string[]) => Promise<Finished>
  readonly remove: () => Promise<void>
}

/** Tries to create a veth pair in a temporary namespace. Returns the reason if that fails. */
export function networkNamespacesMissing(): string | undefined {
  const trial = ["--net", "--mount", "ip", "link", "add", "name", "trial-a", "type", "veth", "peer", "name", "trial-b"]
  const { error, status, stderr } = spawnSync("unshare", trial, { encoding: "utf8" })
  if (status === 0) return undefined
  return `no network namespace can be made here (root, Linux and iproute2 are needed): ${error?.message ?? stderr.trim()}`
}

/** In the new namespace, `name` resolves to this machine. The hosts file is written to `dir`. */
export async function makeNetworkNamespace(dir: string, name: string): Promise<NetworkNamespace> {
  const namespace = `meridian-${process.pid}`
  const [here, there] = [`mrd${process.pid}a`, `mrd${process.pid}b`]
  const ip = async (...args: readonly string[]): Promise<unknown> => await run("ip", args, { deadlineMs: DEADLINE_MS })
  const hosts = join(dir, "hosts")
  writeFileSync(hosts, `127.0.0.1 localhost\n${HERE} ${name}\n`)
  await ip("netns", "add", namespace)
  await ip("link", "add", "name", here, "type", "veth", "peer", "name", there, "netns", namespace)
  await ip("address", "add", `${HERE}/${NETWORK_BITS}`, "dev", here)
  await ip("link", "set", here, "up")
  await ip("-netns", namespace, "address", "add", `${THERE}/${NETWORK_BITS}`, "dev", there)
  await ip("-netns", namespace, "link", "set", there, "up")
  const withNames = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts]
  return {
    run: async (command, ...args) =>
      await run("ip", ["netns", "exec", namespace, ...withNames, command, ...args], { deadlineMs: DEADLINE_MS }),
    // Deleting the namespace also deletes the veth pair.
    remove: async () => void (await ip("netns", "delete", namespace))
  }
}
