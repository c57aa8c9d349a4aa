/**
 * Runs agent processes in pools while kafkajs produces and consumes, and then removes one pool after another. Clients must
 * use only serving agents, the sequencer must stay with its pool while that exists, and no record may be lost.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { type AgentFlags, NO_AUTOMATIC_GUESTS, startAgentProcess } from "../../support/agent-process.ts"
import { FIXED_MEMORY } from "../../support/fixed-memory.ts"
import { freePort } from "../../support/free-ports.ts"
import { bundle, runMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { HOST } from "../started-playground.ts"
import { assertReadOnce, work } from "./working-client.ts"

const REGIONS = ["east", "west", "cloud"]

const TOPOLOGY = {
  cluster: "pools",
  regions: REGIONS.map((name) => ({ name, agents: name !== "cloud" })),
  buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
  metadata: { url: "sqlite:metadata.db?fsync=false" },
  settings: { "flush.interval.ms": 0, "group.initial.rebalance.delay.ms": 0, "num.partitions": 4 }
}

const writeTopology = (): string => {
  const dir = temporaryDirectory()
  for (const region of REGIONS) mkdirSync(join(dir, region))
  writeFileSync(join(dir, "topology.yaml"), JSON.stringify(TOPOLOGY))
  return join(dir, "topology.yaml")
}

const startAgent = async (config: string, name: string, flags: Omit<AgentFlags, "config">, env = {}) => {
  const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()]
  const logFile = join(dirname(config), `${name}.log`)
  const agent = startAgentProcess(bundle, { config, name, port, peerPort, httpPort, ...flags }, { logFile, env })
  const log = (): string => readFileSync(logFile, "utf8")
  const stop = async (): Promise<void> => {
    agent.child.kill("SIGTERM")
    await agent.exited
  }
  onTestFinished(stop)
  await until(
    () => `${name} is ready: ${log()}`,
    () => log().includes("agent.ready")
  )
  const status = async (): Promise<ClusterStatus> => (await fetch(`http://${HOST}:${httpPort}/status`)).json()
  return { address: `${HOST}:${port}`, status, stop, log }
}

const agentsOf = ({ regions }: ClusterStatus) => regions.flatMap(({ agents }) => agents)

describe("agents in pools", () => {
  it("divide the work by role, and take over the roles of a pool that stops", async () => {
    const config = writeTopology()
    const sequencer = await startAgent(config, "sequencer", { region: "east" }, { MERIDIAN_ROLES: "sequence" })
    const guestPort = `--guest-port=east=${await freePort()}`
    const [server, farServer, worker] = await Promise.all([
      startAgent(config, "server", { region: "east", roles: "serve,background" }),
      startAgent(config, "far-server", {
        region: "west",
        roles: "serve",
        more: [...FIXED_MEMORY, ...NO_AUTOMATIC_GUESTS, guestPort]
      }),
      startAgent(config, "worker", { region: "cloud", roles: "background" })
    ])
    // The clients know only the address of an agent that does not serve.
    const client = await work([sequencer.address])
    const untilWritingIn = async (region: string): Promise<void> => {
      const wanted = client.acknowledged.length + 20
      await until("20 more records are written and read", () => client.read.size > wanted)
      await until(`producers write in ${region}`, async () => {
        const { regions } = await worker.status()
        return regions.some(({ name, recordsWrittenPerSecond }) => name === region && recordsWrittenPerSecond > 0)
      })
    }
    // On a busy machine, another agent may take over until the preferred one responds again.
    const untilSequencerIs = (name: string): Promise<ClusterStatus> =>
      until(`${name} is the sequencer`, async () => {
        const status = await worker.status()
        return status.sequencer.agent === name && status
      })

    await untilWritingIn("east")
    const complete = await untilSequencerIs("sequencer")
    assert.deepStrictEqual(
      agentsOf(complete).map(({ name, roles }) => `${name} ${roles!.join()}`),
      ["sequencer sequence", "server serve,background", "far-server serve", "worker background"]
    )
    assert.deepStrictEqual(complete.roles, { state: "active", missing: [{ role: "background", region: "west" }] })

    await server.stop()
    await untilWritingIn("west")
    await untilSequencerIs("sequencer")
    await until("the status reports that east has no serving agent", async () => {
      const { stdout } = await runMeridian("status", `--bootstrap-server=${sequencer.address}`)
      return stdout.includes("region east has no working agent with the role serve")
    })
    await until("the missing background role is logged", () => /role\.missing.*background/.test(farServer.log()))

    await sequencer.stop()
    await untilWritingIn("west")
    await untilSequencerIs("far-server")
    assert.notInclude(worker.log(), "sequencer.elected")

    await client.endProducer()
    await until("all records are read", () => client.read.size === client.acknowledged.length + 1)
    await client.endConsumer()
    assert.deepStrictEqual(client.errors, [])
    assertReadOnce(client)
  })
})
