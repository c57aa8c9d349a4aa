// Goal: the database of each release can be recovered as a backup. It opens with everything that it contains, and later records are salvaged.
// Method: a copy of the data in test/goldens gets a segment that its log lacks. An agent of the current program reads the recovered log.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { assert, it, onTestFinished } from "vitest"
import { parseUuid } from "#core/model/uuid.ts"
import { SegmentBuilder } from "#core/segment/segment-builder.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { unpack } from "../../goldens/format-1/archive.ts"
import { readState, startAgent } from "../../goldens/format-4/agent.ts"
import { metadata } from "../../system/database/metadata-command.ts"
import { bundle } from "../../system/harness.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { idOf } from "../../unit/log/log-builders.ts"
import { produced } from "../../unit/replication/recovery/recovery-world.ts"
import { type Contents, readContents } from "../cluster-contents.ts"

const goldens = fileURLToPath(new URL("../../goldens", import.meta.url))

const putLostSegment = (dir: string, topicId: string): void => {
  const address = { segmentId: idOf("segment", 1), createdAtMs: Date.now(), bucketSet: "quorum" }
  const builder = new SegmentBuilder()
  builder.add(produced("salvaged", { topicId, timestampMs: address.createdAtMs }))
  const file = join(dir, "buckets", readdirSync(join(dir, "buckets"))[0]!, segmentKey(address))
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, Buffer.concat(builder.seal(address).chunks))
}

it.each([
  ["format-1", "sqlite.json", "idempotent"],
  ["format-4", "expected.json", "bulk"],
  ["format-5", "expected.json", "bulk"],
  ["format-6", "expected.json", "bulk"],
  ["stepwise", "sqlite.json", "idempotent"]
])("a backup of %s opens whole, and the rest is salvaged", async (folder, expectedFile, lostTopic) => {
  const dir = join(temporaryDirectory(), "cluster")
  mkdirSync(dir)
  await unpack(join(goldens, folder, "sqlite.tar.zst"), dir)
  const recorded = JSON.parse(readFileSync(join(goldens, folder, expectedFile), "utf8"))
  const expected: Contents = recorded.state?.contents ?? recorded.contents
  putLostSegment(dir, parseUuid(expected.topics[lostTopic]!.topicId)!)
  const { text } = await metadata(["recover", "--config", join(dir, "topology.yaml"), "--accept", "--accept-gaps"])
  assert.match(text, /^incomplete after [^]*^agents can start now/m)

  const agent = await startAgent(bundle, dir, { env: { MERIDIAN_SETTING_ALLOW_ANONYMOUS_HTTP: "true" } })
  onTestFinished(agent.stop)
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
