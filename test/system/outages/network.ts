/**
 * The network of the outage test. Each region is a network namespace. Its clients have another one nearby, so they
 * outlive the region. The test's own namespace is the router between them. The kernel forwards the packets, and
 * nftables drops them. With distances, the packets between regions take a detour through delay_line.py.
 *
 * This code must run in a network of its own (test/peers/own-network.ts).
 */
import { strict as assert } from "node:assert"
import { constants, networkInterfaces, setPriority } from "node:os"
import { join } from "node:path"
import { type Host, run, setNiceness, start } from "../../peers/child-process.ts"

export const REGIONS = ["home", "west", "eu"] as const
export type Region = (typeof REGIONS)[number]

export const CLIENTS_NEAR = { home: "clients", west: "clients-west", eu: "clients-eu" } as const
/** Without distances, all clients run in this namespace. */
export const CLIENTS = CLIENTS_NEAR.home
export const AGENT_NUMBERS = [1, 2] as const

/** What happens to packets. With `reject`, the sender learns that the host is unreachable. */
type Verdict = "accept" | "drop" | "reject"

const NAMESPACES = [...REGIONS, ...Object.values(CLIENTS_NEAR)] as const
const ROUND_TRIPS_MS = [
  ["home", "west", 65],
  ["home", "eu", 80],
  ["west", "eu", 140]
] as const
/** The MTU of a peering between AWS regions. Large packets also save the delay line's CPU time. */
const MTU = 8_500
const DELAY_DEVICE = "distance"
const DELAY_TABLE = 100
const OPTIONS = { deadlineMs: 30_000 }

const prefixOf = (namespace: (typeof NAMESPACES)[number]): string => `198.18.${NAMESPACES.indexOf(namespace) + 1}`

/** Every namespace can reach the test's own process at this address. */
export const ROUTER_ADDRESS = `${prefixOf(CLIENTS)}.1`

/** Host 0 has the region's bucket and database server. Each agent has the host with its own number. */
export const hostOf = (region: Region | typeof CLIENTS, number = 0): Host => ({
  network: region,
  address: `${prefixOf(region)}.1${number}`
})

export const agentHostsOf = (region: Region): Host[] => AGENT_NUMBERS.map((number) => hostOf(region, number))

export const allHostsOf = (region: Region): Host[] => [hostOf(region), ...agentHostsOf(region)]

/** The test's own packets never have a delay. */
export async function createNetwork({ hasDistances = false } = {}): Promise<void> {
  assert.deepEqual(Object.keys(networkInterfaces()), ["lo"], "the test must run in a network of its own")
  const commands = NAMESPACES.flatMap((name) => [
    `ip netns add ${name}`,
    `ip link add name to-${name} up mtu ${MTU} type veth peer name uplink mtu ${MTU} netns ${name}`,
    `ip address add ${prefixOf(name)}.1/24 dev to-${name}`,
    ...[0, ...AGENT_NUMBERS].map((number) => `ip -n ${name} address add ${prefixOf(name)}.1${number}/24 dev uplink`),
    `ip -n ${name} link set lo up`,
    `ip -n ${name} link set uplink up`,
    `ip -n ${name} route add default via ${prefixOf(name)}.1`
  ])
  await run("sh", ["-ec", [...commands, "echo 1 > /proc/sys/net/ipv4/ip_forward"].join("\n")], OPTIONS)
  if (hasDistances) await addDistances()
}

/** The rules select a packet by the device on which it arrives, so it takes its usual route after the delay. */
async function addDistances(): Promise<void> {
  const near = (region: Region) => [region, CLIENTS_NEAR[region]] as const
  const paths = ROUND_TRIPS_MS.flatMap(([one, other, roundTripMs]) =>
    near(one)
      .flatMap((from) => near(other).flatMap((to) => [[from, to] as const, [to, from] as const]))
      .map(([from, to]) => ({ from, to, delayMs: roundTripMs / 2 }))
  )
  const commands = [
    `ip tuntap add ${DELAY_DEVICE} mode tun`,
    `ip link set ${DELAY_DEVICE} up mtu ${MTU} txqueuelen 10000`,
    ...["all", DELAY_DEVICE].map((device) => `echo 0 > /proc/sys/net/ipv4/conf/${device}/rp_filter`),
    `ip route add default dev ${DELAY_DEVICE} table ${DELAY_TABLE}`,
    ...paths.map(({ from, to }) => `ip rule add iif to-${from} to ${prefixOf(to)}.0/24 table ${DELAY_TABLE}`)
  ]
  await run("sh", ["-ec", commands.join("\n")], OPTIONS)
  const delays = JSON.stringify(paths.map(({ from, to, delayMs }) => [prefixOf(from), prefixOf(to), delayMs]))
  const ready = Promise.withResolvers<void>()
  const line = start("python3", [join(import.meta.dirname, "delay_line.py"), DELAY_DEVICE, delays], {
    logFile: "/dev/null",
    onStdout: () => ready.resolve()
  })
  line.child.stderr?.pipe(process.stderr)
  // A busy machine must not lengthen the distances.
  setPriority(line.pid, constants.priority.PRIORITY_HIGHEST)
  setNiceness(line.child, constants.priority.PRIORITY_HIGHEST)
  await Promise.race([ready.promise, line.exited.then((how) => assert.fail(`the delay line has exited with ${how}`))])
}

/** Replaces the router's rules. By default, they also apply to the test's own probes. */
export async function filterPackets(
  hosts: readonly Host[],
  inbound: Verdict,
  outbound: Verdict,
  { exemptsProbes = false } = {}
): Promise<void> {
  const rule = (field: string, verdict: Verdict): string =>
    `ip ${field} { ${hosts.map(({ address }) => address).join()} } ${verdict === "reject" ? "reject with icmp type host-unreachable" : verdict}`
  const rules = ["ip protocol icmp accept", rule("daddr", inbound), rule("saddr", outbound)].join("; ")
  const chains = (exemptsProbes ? ["forward"] : ["forward", "input", "output"]).map(
    (hook) => `chain on_${hook} { type filter hook ${hook} priority 0; ${rules}; };`
  )
  await run("nft", [`add table ip outage; delete table ip outage; table ip outage { ${chains.join(" ")} }`], OPTIONS)
}

/**
 * Drops the packets that the router forwards from and to these hosts, for exactly this long. The kernel ends the pause,
 * because starting nft again can take 200 ms on a busy machine.
 */
export async function pausePackets(hosts: readonly Host[], lengthMs: number): Promise<void> {
  const elements = hosts.map(({ address }) => `${address} timeout ${lengthMs}ms`).join()
  const set = `set paused { type ipv4_addr; flags timeout; elements = { ${elements} }; }`
  // A delayed packet passes the router twice.
  const rules = `oifname "${DELAY_DEVICE}" accept; ip saddr @paused drop; ip daddr @paused drop`
  const chain = `chain on_forward { type filter hook forward priority 0; ${rules}; }`
  await run("nft", [`add table ip outage; delete table ip outage; table ip outage { ${set}; ${chain}; }`], OPTIONS)
}

/** Resets the connections to a port between regions. The test's own connections continue. */
export async function resetConnectionsBetweenRegions(port: number): Promise<void> {
  const rules = ["sport", "dport"].map((field) => `tcp ${field} ${port} reject with tcp reset;`).join(" ")
  await run("nft", [`table ip outage { chain on_forward { type filter hook forward priority 0; ${rules} }; }`], OPTIONS)
}

export async function healNetwork(): Promise<void> {
  await run("nft", ["delete table ip outage"], OPTIONS)
}

/** Counts the sockets that clients have closed, and whose last request the kernel is still retransmitting. */
export async function countAbandonedRequests(): Promise<number> {
  const { stdout } = await run("ss", ["-Htn", "state", "fin-wait-1"], { ...OPTIONS, network: CLIENTS })
  // The second column is the send queue, in which the FIN counts as one byte.
  return stdout
    .toString()
    .split("\n")
    .filter((line) => Number(line.split(/\s+/)[1]) > 1).length
}

/** Signals every process of a region. The second pass reaches the processes that were forked during the first. */
export async function signalRegion(region: Region, signal: "SIGSTOP" | "SIGCONT" | "SIGKILL"): Promise<void> {
  for (const each of [signal === "SIGKILL" ? "SIGSTOP" : signal, signal])
    signalProcesses(await listProcesses(region), each)
}

export async function listProcesses(region: Region): Promise<number[]> {
  const { stdout } = await run("ip", ["netns", "pids", region], OPTIONS)
  return (stdout.toString().match(/\d+/g) ?? []).map(Number)
}

export function signalProcesses(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch {
      // The process has exited since it was listed.
    }
  }
}
