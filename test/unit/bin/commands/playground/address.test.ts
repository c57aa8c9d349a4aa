/**
 * Goal: a playground tells clients an address at which they reach it, says who must know it, and refuses flags that lead nowhere.
 * Method: pure functions, no processes.
 */
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { parseTopology } from "#regions/topology/topology.ts"
import { playgroundAddress, topologyText } from "../../../../../bin/commands/playground/plan.ts"
import { summaryText } from "../../../../../bin/commands/playground/playground.ts"

const MACHINE = "laptop"
const topology = Result.getOrThrow(parseTopology(topologyText(), "/data/topology.yaml"))

const addressOf = (host?: string, advertisedHost?: string) => playgroundAddress({ host, advertisedHost }, MACHINE)

describe("a playground's address", () => {
  const answers: ReadonlyArray<
    readonly [host: string | undefined, told: string | undefined, listen: string, is: string]
  > = [
    [undefined, undefined, "127.0.0.1", "127.0.0.1"],
    [undefined, "localhost", "127.0.0.1", "localhost"],
    ["0.0.0.0", undefined, "0.0.0.0", MACHINE],
    ["::", undefined, "::", MACHINE],
    ["0.0.0.0", "kafka_1.test", "0.0.0.0", "kafka_1.test"],
    ["0.0.0.0", "localhost", "0.0.0.0", "localhost"],
    ["192.0.2.7", undefined, "192.0.2.7", "192.0.2.7"],
    ["127.0.0.1", "tunnel.example", "127.0.0.1", "tunnel.example"]
  ]
  for (const [host, told, listen, advertised] of answers) {
    it(`with --host ${host} and --advertised-host ${told}: clients are told ${advertised}`, () => {
      assert.deepInclude(addressOf(host, told), { listen, advertised })
    })
  }

  const refusals: ReadonlyArray<readonly [host: string | undefined, told: string, why: RegExp]> = [
    [undefined, "kafka", /advertised to clients, but agents listen on 127\.0\.0\.1 only: add --host 0\.0\.0\.0/],
    ["0.0.0.0", "0.0.0.0", /not an address that clients can connect to: give the name/],
    ["0.0.0.0", "::", /not an address that clients can connect to/],
    ["0.0.0.0", "kafka:9092", /has a port: give only the name/],
    ["0.0.0.0", "http://kafka", /is not a valid host name/],
    ["0.0.0.0", "", /is not a valid host name/]
  ]
  for (const [host, told, why] of refusals) {
    it(`--advertised-host "${told}" with --host ${host} is refused`, () => {
      const problem = addressOf(host, told)
      assert.isString(problem)
      assert.match(problem as string, /^--advertised-host /)
      assert.match(problem as string, why)
    })
  }
})

describe("what a playground says when it is ready", () => {
  const told = (...flags: Parameters<typeof addressOf>): string => {
    const address = addressOf(...flags)
    if (typeof address === "string") return assert.fail(address)
    const agent = {
      name: "r-1",
      region: "r",
      zone: "r",
      kafkaPort: 9092,
      peerPort: 9142,
      httpPort: 8080,
      guestPorts: new Map()
    }
    const listeners = [{ protocol: "PLAINTEXT", port: agent.kafkaPort }]
    return summaryText({ agents: [{ ...agent, listeners }], address, topology, dir: "data", readySeconds: 1 })
  }

  it("names the addresses that clients are told, and who must know them", () => {
    const text = told("0.0.0.0", "kafka")
    assert.include(text, "Kafka kafka:9092   http://kafka:8080/ready")
    assert.include(text, "kafka must resolve to this machine")
    assert.include(told("::1"), "Kafka [::1]:9092")
  })

  it("says what opens it to others while it is this machine's alone", () => {
    assert.include(told(), "start with --host 0.0.0.0 --advertised-host NAME")
  })
})
