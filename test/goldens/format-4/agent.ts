/** One agent on the data of format 4 or later, and everything that clients can read from it. The writer and the test share this. */
import { strict as assert } from "node:assert"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { DescribeUserScramCredentials } from "#core/protocol/api/50-describe-user-scram-credentials.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CODE_ANY } from "#core/security/rules/acl-codes.ts"
import { type MirrorResponses } from "#replication/mirror/mirror-requests.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { freePort } from "../../support/free-ports.ts"
import { type Contents, readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { clusterCommand } from "../../integration/requests.ts"
import { start, stop } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { type Member } from "../format-1/history.ts"

const HOST = "127.0.0.1"
export const MIRROR = "old"

/** The contents of `expected.json`. */
export interface Expected {
  readonly writtenBy: string
  readonly members: ReadonlyArray<Member>
  readonly state: ClusterState
}

export interface ClusterState {
  readonly contents: Omit<Contents, "brokers" | "brokerConfigs">
  readonly brokerDefaults: Contents["brokerConfigs"][string]
  readonly acls: ReadonlyArray<string>
  readonly users: ReadonlyArray<string>
  readonly mirror: unknown
}

export interface GoldenAgent {
  readonly port: number
  readonly saslPort: number
  readonly peerPort: number
  readonly client: KafkaClient
  /** Freezes the agent during the work, so that a copy of its files is what a kill would leave. */
  readonly whilePaused: (work: () => void) => void
  readonly stop: () => Promise<void>
}

/** Starts a bundle on the topology in `dir`. */
export async function startAgent(
  bundle: string,
  dir: string,
  {
    settings = {},
    env = {}
  }: { readonly settings?: Readonly<Record<string, number>>; readonly env?: Readonly<Record<string, string>> } = {}
): Promise<GoldenAgent> {
  const [port, saslPort, peerPort, httpPort] = [await freePort(), await freePort(), await freePort(), await freePort()]
  // The stored topology has no listeners, because their ports differ in each run.
  const listeners = [
    { name: "plain", port },
    { name: "sasl", port: saslPort, protocol: "SASL_PLAINTEXT" }
  ]
  const topology = join(dir, "running.yaml")
  writeFileSync(
    topology,
    `${readFileSync(join(dir, "topology.yaml"), "utf8")}listeners: ${JSON.stringify(listeners)}\n`
  )
  const flags = [
    `--config=${topology}`,
    "--region=us-east-1",
    "--name=agent-1",
    `--host=${HOST}`,
    `--peer-port=${peerPort}`,
    `--http-port=${httpPort}`,
    ...Object.entries(settings).flatMap(([name, value]) => ["--setting", `${name}=${value}`])
  ]
  const logFile = `${dir}.log`
  const running = start(process.execPath, [...NODE_FLAGS, bundle, "agent", ...flags], {
    logFile,
    env: { ...ENVIRONMENT, ...env }
  })
  try {
    await until("the agent is ready", async () => {
      if (!running.isRunning()) throw new Error(readFileSync(logFile, "utf8").slice(-2_000))
      return await fetch(`http://${HOST}:${httpPort}/ready`).then(
        ({ ok }) => ok,
        () => false
      )
    })
    const client = await KafkaClient.connect(port)
    const stopAgent = async (): Promise<void> => {
      client.close()
      await stop(running)
      rmSync(topology, { force: true })
    }
    const whilePaused = (work: () => void): void => {
      running.kill("SIGSTOP")
      using _ = { [Symbol.dispose]: () => void running.kill("SIGCONT") }
      work()
    }
    return { port, saslPort, peerPort, client, whilePaused, stop: stopAgent }
  } catch (error) {
    await stop(running)
    throw error
  }
}

/** Sends what `meridian mirror ACTION` sends. */
export async function mirrorCommand<Action extends keyof MirrorResponses>(
  client: KafkaClient,
  action: Action,
  args: object = {}
): Promise<MirrorResponses[Action]> {
  return await clusterCommand(client, "mirror", { action, name: MIRROR, ...args })
}

export async function readState(client: KafkaClient): Promise<ClusterState> {
  const { brokers: _, brokerConfigs, ...contents } = await readContents(client)
  return {
    contents,
    brokerDefaults: brokerConfigs[""]!,
    acls: await readAcls(client),
    users: await readUsers(client),
    mirror: await readMirror(client)
  }
}

export async function readAcls(client: KafkaClient): Promise<ReadonlyArray<string>> {
  const codes = {
    resourceTypeFilter: CODE_ANY,
    patternTypeFilter: CODE_ANY,
    operation: CODE_ANY,
    permissionType: CODE_ANY
  }
  const names = { resourceNameFilter: null, principalFilter: null, hostFilter: null }
  const { errorCode, resources } = await client.request(DescribeAcls, 3, { ...codes, ...names })
  assert.equal(errorCode, errorCodes.NONE)
  return resources
    .flatMap(({ acls, ...resource }) => acls.map((acl) => Object.values({ ...resource, ...acl }).join(" ")))
    .toSorted()
}

export async function readUsers(client: KafkaClient): Promise<ReadonlyArray<string>> {
  const { errorCode, results } = await client.request(DescribeUserScramCredentials, 0, { users: null })
  assert.equal(errorCode, errorCodes.NONE)
  return results
    .flatMap(({ user, credentialInfos }) =>
      credentialInfos.map(({ mechanism, iterations }) => `${user} ${mechanism} ${iterations}`)
    )
    .toSorted()
}

/** The part of the mirror's status that comes from the log. */
async function readMirror(client: KafkaClient): Promise<unknown> {
  const { isPaused, promoted, acls, topics } = await mirrorCommand(client, "status")
  const mirrored = topics.map(({ topic, sourceTopic, partitions }) => {
    return { topic, sourceTopic, nextOffsets: partitions.map(({ nextOffset }) => nextOffset) }
  })
  return { isPaused, promoted, acls, mirrored }
}
