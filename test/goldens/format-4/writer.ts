/**
 * Writes a stored cluster with a released program of format 4 or later.
 *
 * One agent of that release runs twice on three buckets, with the history of format 1 and what is new since then. In the first run it
 * has small limits, so it writes index pages and checkpoints, merges, compacts and deletes the inputs of those rewrites within seconds. In
 * the second run it has its own limits, so its entries stay in the log. A second cluster is the source of its mirror.
 *
 * libfaketime sets the agents' clocks to September 2025, because a machine that reads the data must not have an earlier clock.
 */
import { strict as assert } from "node:assert"
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { aclOf } from "../../samples/acls.ts"
import { readContents } from "../../integration/cluster-contents.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { configureTopic } from "../../integration/requests.ts"
import { releasedMeridian } from "../../peers/released-meridian.ts"
import { type TestUser, upsertionOf } from "../../samples/scram-users.ts"
import { until } from "../../support/until.ts"
import { pack } from "../format-1/archive.ts"
import { type Acknowledged, commitSome, liveDay, requireAcknowledged } from "../format-1/history.ts"
import { type Expected, type GoldenAgent, MIRROR, mirrorCommand, readAcls, readState, startAgent } from "./agent.ts"
import { missingFeatures, USERS } from "./features.ts"

export const START_MS = Date.UTC(2025, 8, 1, 12)
const CENTURY_MS = 100 * 365 * 86_400_000
const LIBFAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1"

const SMALL_LIMITS = {
  indexFlushKeepEntries: 20,
  indexFlushKeepMs: 500,
  indexFlushMaxMs: 1_000,
  checkpointEntries: 30,
  logRowsKept: 20,
  logClockReadMs: 500,
  clockSteadyMs: 2_000,
  rewriteCheckMs: 500,
  hiddenPagesKeptMs: 500
}
const REWRITES_SOON = { "merge.delay.ms": 1_000, "storage.free.interval.ms": 500, "storage.free.delay.ms": 3_000 }

const topologyOf = (cluster: string): string => `cluster: ${cluster}
regions: [{ name: us-east-1 }, { name: us-west-2, agents: false }, { name: eu-west-1, agents: false }]
buckets:
  - { name: east, region: us-east-1, url: "file:buckets/east?fsync=false" }
  - { name: west, region: us-west-2, url: "file:buckets/west?fsync=false" }
  - { name: ireland, region: eu-west-1, url: "file:buckets/ireland?fsync=false" }
metadata: { url: "sqlite:metadata.db?fsync=false" }
settings:
  acl.mode: enforce
  super.users: User:ANONYMOUS
  flush.interval.ms: 0
  format.upgrade.delay.ms: 1000
  group.initial.rebalance.delay.ms: 0
  offsets.retention.minutes: 2147483647
`

const FAKE_TIME = {
  LD_PRELOAD: LIBFAKETIME,
  FAKETIME: String(Math.round((START_MS - Date.now()) / 1_000)),
  FAKETIME_DONT_FAKE_MONOTONIC: "1"
}

/** What a later format adds to the data of format 4. */
export interface Additions {
  /** Settings that earlier releases do not know, as environment variables. */
  readonly env?: Readonly<Record<string, string>>
  /** Fields of the mirror documents that earlier releases do not know. */
  readonly mirrorFields?: object
  /** Runs during the first run, while the source is up. */
  readonly writeFirst: (client: KafkaClient, source: GoldenAgent, mirrorFields?: object) => Promise<void>
  /** The first run continues until this list is empty. */
  readonly findMissing: (dir: string, client: KafkaClient) => Promise<ReadonlyArray<string>>
  readonly secondLimits: Readonly<Record<string, number>>
  /** Runs at the end of the second run, and returns further fields for `expected.json`. */
  readonly writeSecond: (client: KafkaClient) => Promise<object>
}

function makeCluster(work: string, name: string): string {
  const dir = join(work, name)
  for (const bucket of ["east", "west", "ireland"]) mkdirSync(join(dir, "buckets", bucket), { recursive: true })
  writeFileSync(join(dir, "topology.yaml"), topologyOf(name))
  return dir
}

/** Retries until the log has the format level for users. */
export async function addUser(client: KafkaClient, user: TestUser): Promise<void> {
  await until(`${user.user} is stored`, async () => {
    const { results } = await client.request(AlterUserScramCredentials, 0, {
      deletions: [],
      upsertions: [upsertionOf(user)]
    })
    return results[0]!.errorCode === errorCodes.NONE
  })
}

export async function addAcls(client: KafkaClient, ...lines: ReadonlyArray<string>): Promise<void> {
  const creations = lines.map((line) => {
    const { patternType, ...acl } = encodeAcl(aclOf(line))
    return { ...acl, resourcePatternType: patternType }
  })
  const { results } = await client.request(CreateAcls, 3, { creations })
  for (const { errorCode, errorMessage } of results) assert.equal(errorCode, errorCodes.NONE, errorMessage ?? "")
}

/** Mirrors two topics with their ACLs and groups, promotes one, and pauses, so that no reader of the data connects to the source. */
async function mirror(source: GoldenAgent, client: KafkaClient, fields?: object): Promise<void> {
  const topics = { include: ["bulk", "idempotent"], rename: { "*": "old.*" } }
  const document = {
    name: MIRROR,
    source: { bootstrap: `127.0.0.1:${source.port}` },
    topics,
    groups: { include: ["empty"] },
    acls: { include: ["User:carol"] },
    ...fields
  }
  await mirrorCommand(client, "apply", { document })
  const recordsOf = async (from: KafkaClient, prefix: string): Promise<string> => {
    const contents = await readContents(from, (name) => topics.include.some((topic) => name === prefix + topic))
    return JSON.stringify(
      Object.values(contents.topics).map(({ partitions }) => partitions.map(({ records }) => records))
    )
  }
  const records = await recordsOf(source.client, "")
  await until("the records are mirrored", async () => (await recordsOf(client, "old.")) === records)
  await until("the ACL is mirrored", async () => (await readAcls(client)).some((acl) => acl.includes("User:carol")))
  await until("a topic is promoted", async () => {
    await mirrorCommand(client, "promote", { topics: ["old.idempotent"] })
    return (await mirrorCommand(client, "status")).promoted.length > 0
  })
  await mirrorCommand(client, "pause")
}

/** After a failure, the temporary directory stays for its logs. */
export async function writeCluster(commit: string, folder: string, additions?: Additions): Promise<void> {
  assert(existsSync(LIBFAKETIME), "libfaketime is missing: apt-get install faketime")
  const bundle = await releasedMeridian({}, commit)
  const work = mkdtempSync(join(tmpdir(), "meridian-golden-"))
  const [dir, sourceDir] = [makeCluster(work, "golden"), makeCluster(work, "source")]
  const env = { ...FAKE_TIME, ...additions?.env }
  const acknowledged: Array<Acknowledged> = []
  const live = ({ client }: GoldenAgent, day: number) =>
    liveDay({ client, day, timestampMs: START_MS + day * 10, acknowledged })

  const source = await startAgent(bundle, sourceDir, { env })
  await addUser(source.client, USERS[0])
  await liveDay({ client: source.client, day: 1, timestampMs: START_MS, acknowledged: [], bulkRecords: 6 })
  await addAcls(source.client, "Allow carol Read Topic bulk")

  const first = await startAgent(await releasedMeridian(SMALL_LIMITS, commit), dir, {
    env,
    settings: REWRITES_SOON
  })
  await addUser(first.client, USERS[0])
  await addAcls(
    first.client,
    "Allow ann Read Topic bulk",
    "Deny ann Write Topic b+ 192.0.2.1",
    "Allow ann Read Group classic"
  )
  for (const day of [1, 2]) await live(first, day)
  await mirror(source, first.client, additions?.mirrorFields)
  await additions?.writeFirst(first.client, source, additions.mirrorFields)
  await source.stop()
  await configureTopic(first.client, "compacted", { "min.cleanable.dirty.ratio": 0.01, "segment.ms": 1_000 })
  let missing: ReadonlyArray<string> = []
  await until(
    () => `the data has ${missing.join(", ")}`,
    async () => {
      // The agent writes a checkpoint only after further entries.
      await commitSome(first.client, 2)
      missing = missingFeatures(dir, (await readContents(first.client)).topics)
      if (missing.length === 0 && additions !== undefined) missing = await additions.findMissing(dir, first.client)
      return missing.length === 0
    }
  )
  // A reader of the data must find the same records however long it runs.
  await configureTopic(first.client, "compacted", { "min.compaction.lag.ms": CENTURY_MS })
  await first.stop()

  const second = await startAgent(await releasedMeridian(additions?.secondLimits, commit), dir, { env })
  const members = await live(second, 3)
  await addUser(second.client, USERS[1])
  await addAcls(second.client, "Allow bob Describe Cluster", "Allow bob All Topic co+")
  const added = await additions?.writeSecond(second.client)
  const expected: Expected = { writtenBy: commit, members, state: await readState(second.client), ...added }
  await second.stop()

  requireAcknowledged(
    expected.state.contents,
    acknowledged.filter(({ topic }) => topic !== "compacted")
  )
  assert.deepEqual(missingFeatures(dir, expected.state.contents.topics), [])
  await pack(dir, join(folder, "sqlite.tar.zst"))
  if (additions !== undefined) await pack(sourceDir, join(folder, "source.tar.zst"))
  writeFileSync(join(folder, "expected.json"), `${JSON.stringify(expected)}\n`)
  rmSync(work, { recursive: true, force: true })
}
