// Goal: the database of each release can be recovered as a backup. It opens with everything that it contains, and later records are salvaged.
// The recovered cluster is protected from its first start.
// Method: a copy of the data in test/goldens gets a segment that its log lacks. An agent of the current program reads the recovered log.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { parseUuid } from "#core/model/uuid.ts"
import { connect } from "#core/peer/peer-connection.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { readState, startAgent } from "../../goldens/format-4/agent.ts"
import { presentMeridian } from "../../peers/released-meridian.ts"
import { metadata } from "../../system/database/metadata-command.ts"
import { bundle } from "../../system/harness.ts"
import { idOf } from "../../unit/log/log-builders.ts"
import { loopback, to } from "../../unit/peer/peer-world.ts"
import { produced } from "../../unit/replication/recovery/recovery-world.ts"
import { type Contents, readContents } from "../cluster-contents.ts"
import { goldens, unpacked } from "./stored-clusters.ts"

const putLostSegment = (dir: string, topicId: string): void => {
  const address = { segmentId: idOf("segment", 1), createdAtMs: Date.now(), bucketSet: "quorum" }
  const builder = new SegmentBuilder()
  builder.add(produced("salvaged", { topicId, timestampMs: address.createdAtMs }))
  const file = join(dir, "buckets", readdirSync(join(dir, "buckets"))[0]!, segmentKey(address))
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, Buffer.concat(builder.seal(address).chunks))
}

/** Returns the error of a stranger at the peer port. An open port would report that the cluster id is wrong. */
const greetInPlaintext = (port: number) =>
  connect(to(port)).pipe(Effect.flip, Effect.scoped, Effect.provide(loopback), Effect.runPromise)

it.each([
  ["format-1", "sqlite.json", "idempotent"],
  ["format-4", "expected.json", "bulk"],
  ["format-5", "expected.json", "bulk"],
  ["format-6", "expected.json", "bulk"],
  ["format-7", "expected.json", "bulk"],
  ["stepwise", "sqlite.json", "idempotent"]
])("a backup of %s opens whole, and the rest is salvaged", async (folder, expectedFile, lostTopic) => {
  const dir = await unpacked(`${folder}/sqlite.tar.zst`)
  const recorded = JSON.parse(readFileSync(join(goldens, folder, expectedFile), "utf8"))
  const expected: Contents = recorded.state?.contents ?? recorded.contents
  putLostSegment(dir, parseUuid(expected.topics[lostTopic]!.topicId)!)
  const { text } = await metadata(["recover", "--config", join(dir, "topology.yaml"), "--accept", "--accept-gaps"])
  assert.match(text, /^incomplete after [^]*^agents can start now/m)

  // Compaction would remove superseded records during the comparison.
  const program = await presentMeridian({ rewriteCheckMs: 600_000 }, onTestFinished)
  const agent = await startAgent(program, dir, { env: { MERIDIAN_SETTING_ALLOW_ANONYMOUS_HTTP: "true" } })
  onTestFinished(agent.stop)
  assert.include(await greetInPlaintext(agent.peerPort), { reason: "Closed" })
  // Only the later releases have recorded ACLs and users.
  const { contents, acls, users } =
    recorded.state === undefined ? { contents: await readContents(agent.client) } : await readState(agent.client)
  assert.deepStrictEqual([acls, users], [recorded.state?.acls, recorded.state?.users])
  assert.deepStrictEqual([contents.groups, contents.quotas], [expected.groups, expected.quotas])
  for (const [name, { partitions }] of Object.entries(expected.topics)) {
    for (const [index, { records, highWatermark }] of partitions.entries()) {
      const found = contents.topics[name]!.partitions[index]!.records
      assert.deepStrictEqual(
        found.filter(([offset]) => offset < highWatermark),
        records,
        `${name}/${index}`
      )
    }
  }
  const [offset, , , value] = contents.topics[lostTopic]!.partitions[0]!.records.at(-1)!
  assert.deepStrictEqual([offset > 1e9, value], [true, "salvaged"])
})

it("an agent without acl.mode does not serve the recovered backup of a release that did not record the mode", async () => {
  const dir = await unpacked("format-6/sqlite.tar.zst")
  const topology = join(dir, "topology.yaml")
  await metadata(["recover", "--config", topology, "--accept"])
  writeFileSync(topology, readFileSync(topology, "utf8").replaceAll(/^ {2}(acl\.mode|super\.users):.*\n/gm, ""))
  const outcome = await startAgent(bundle, dir).then((agent) => agent.stop(), String)
  assert.include(outcome ?? "started", "acl.mode: is not set")
})
