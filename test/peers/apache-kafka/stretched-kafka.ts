/**
 * Two Kafka brokers with a delay between them, without root. Every topic has a replica on both.
 *
 * The brokers reach each other by name, and each has a hosts file of its own. Its own name leads to its listener, and the
 * other's name leads to a proxy on 127.0.0.2, which delays the bytes. Clients and controllers have no delay.
 */
import { once } from "node:events"
import { mkdirSync, writeFileSync } from "node:fs"
import { connect, createServer, type Server } from "node:net"
import { hostname } from "node:os"
import { join } from "node:path"
import { delayedTransport } from "#backends/emulation/delayed-connector.ts"
import { makeTransport } from "#backends/network/socket-transport.ts"
import { type Transport } from "#core/ports/network.ts"
import { type KafkaCluster, type KafkaOptions, startKafka } from "./kafka.ts"

const NODES = [0, 1]
const DIRECT = "127.0.0.1"
const PROXIED = "127.0.0.2"

/** The cluster uses six ports, starting at `port`. */
export async function startStretchedKafka(
  options: Pick<KafkaOptions, "dir" | "port" | "compiled"> & { readonly roundTripMs: number }
): Promise<Pick<KafkaCluster, "bootstrap" | "stop">> {
  const { dir, port, roundTripMs } = options
  const replicationPortOf = (node: number): number => port + 2 * NODES.length + node
  const proxies = await Promise.all(NODES.map((node) => startProxy(replicationPortOf(node), roundTripMs / 2)))
  mkdirSync(dir, { recursive: true })
  const kafka = await startKafka({
    ...options,
    nodes: NODES.length,
    properties: { "min.insync.replicas": "2", "transaction.state.log.min.isr": "2" },
    replicationListener: (node) => ({
      port: replicationPortOf(node),
      name: nameOf(node),
      hostsFile: writeHostsFile(dir, node)
    })
  })
  return {
    bootstrap: kafka.bootstrap,
    stop: async () => {
      await kafka.stop()
      for (const proxy of proxies) proxy.close()
    }
  }
}

const nameOf = (node: number): string => `broker-${node}.test`

function writeHostsFile(dir: string, own: number): string {
  const file = join(dir, `node-${own}.hosts`)
  const brokers = NODES.map((node) => `${node === own ? DIRECT : PROXIED} ${nameOf(node)}\n`)
  writeFileSync(file, `${DIRECT} localhost ${hostname()}\n${brokers.join("")}`)
  return file
}

async function startProxy(port: number, oneWayMs: number): Promise<Server> {
  const server = createServer({ noDelay: true }, (accepted) => {
    const onward = connect({ host: DIRECT, port, noDelay: true })
    // Each error is followed by "close".
    for (const socket of [accepted, onward]) socket.on("error", () => {})
    const [near, far] = [makeTransport(accepted), delayedTransport(makeTransport(onward), oneWayMs)]
    forward(near, far)
    forward(far, near)
  })
  await once(server.listen(port, PROXIED), "listening")
  return server
}

function forward(from: Transport, to: Transport): void {
  from.onData((chunk) => {
    if (to.write([chunk], () => {}) === "full") from.pause()
  })
  to.onDrain(from.resume)
  from.onClose(to.destroy)
}
