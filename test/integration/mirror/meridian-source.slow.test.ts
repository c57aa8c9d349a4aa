/**
 * Goal: a Meridian cluster with several regions works as a source, including the way back.
 * Method: the source is a playground with three regions, so its metadata has guest addresses. Its topics are inline and
 * pinned to another region, and both clusters issue the same producer ids.
 */
import { type Admin, type Producer } from "kafkajs"
import { assert, it } from "vitest"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { commitOffset } from "../commit-offset.ts"
import { endsOf, mirrorOf, readUntilLast, startIn, startWith, writeDocument } from "./mirrored-playgrounds.ts"

const TOPICS = { inline: ["meridian.inline", "true"], pinned: ["meridian.placement", "local:us-west-2"] }
const NAMES = Object.keys(TOPICS)
const NO_DELAYS = ["--setting", "format.upgrade.delay.ms=1000", "--setting", "group.initial.rebalance.delay.ms=0"]

const send = (sender: Pick<Producer, "sendBatch">, value: string) =>
  sender.sendBatch({ topicMessages: NAMES.map((topic) => ({ topic, messages: [{ value }] })) })

const transact = async (producer: Producer, value: string, outcome: "commit" | "abort"): Promise<void> => {
  const transaction = await producer.transaction()
  await send(transaction, value)
  await transaction[outcome]()
}

const committedOffsetOf = async (admin: Admin): Promise<string> =>
  (await admin.fetchOffsets({ groupId: "billing", topics: ["pinned"] }))[0].partitions[0].offset

it("mirrors another Meridian cluster, and is promoted, rolled back and promoted again", async () => {
  const [source, copy] = await Promise.all([startIn(temporaryDirectory(), ...NO_DELAYS), startWith("new")])
  const [sourceAdmin, admin] = [source.client.admin(), copy.client.admin()]
  const topics = Object.entries(TOPICS).map(([topic, [name, value]]) => ({ topic, configEntries: [{ name, value }] }))
  await until("the source has reached format level 5", () => sourceAdmin.createTopics({ topics }).catch(() => false))
  const [old, moved] = [source, copy].map(({ client }) => client.producer({ transactionalId: "app", idempotent: true }))
  const forwarded = copy.client.producer({ idempotent: true })
  await old.connect()
  await transact(old, "aborted at the source", "abort")
  await transact(old, "old", "commit")

  const mirror = mirrorOf(copy)
  const run = async (action: string, ...flags: ReadonlyArray<string>): Promise<string> => {
    const { exitCode, stdout, stderr } = await mirror(action, "old", ...flags)
    assert.strictEqual(exitCode, 0, stdout + stderr)
    return stdout
  }
  const misspelt = await mirror("apply", writeDocument(copy, source, { include: "pined" }))
  assert.strictEqual(misspelt.exitCode, 2)
  assert.match(misspelt.stderr, /topics\.include: "pined" matches nothing/)
  const pinned = await mirror("apply", writeDocument(copy, source, { include: "pinned" }))
  assert.match(pinned.stdout + pinned.stderr, /the source pins it to us-west-2, which this cluster cannot follow/)
  const more = "forward: true\nreverse: true\nsettings: { meridian.placement: quorum }\naccept: [topic/meridian.inline]"
  const document = writeDocument(copy, source, { include: '"*"', more })
  const applied = await until("the mirror is applied", async () => (await mirror("apply", document)).stdout)
  assert.include(applied, "differences from the source:\n  accepted: topic/meridian.inline\n")
  for (const topic of NAMES) await until(`${topic} exists`, async () => (await endsOf(copy, topic)).length > 0)
  await Promise.all([moved.connect(), forwarded.connect()])
  await send(forwarded, "forwarded")

  await run("promote", "--allow-active-clients")
  await transact(moved, "aborted here", "abort")
  await transact(moved, "promoted", "commit")
  await commitOffset(copy.port, { groupId: "billing", topic: "pinned", offset: 9 })
  await run("rollback")
  const offsets = [await committedOffsetOf(admin), await committedOffsetOf(sourceAdmin)]
  assert.deepEqual(offsets, ["9", "6"], "the source lacks two markers and an aborted record")
  await transact(old, "returned", "commit")
  await send(forwarded, "forwarded again")

  await run("promote", "--allow-active-clients")
  await send(forwarded, "last")
  const expected = ["old", "forwarded", "promoted", "returned", "forwarded again", "last"]
  const read = await Promise.all([source, copy].flatMap((each) => NAMES.map((topic) => readUntilLast(each, topic))))
  assert.deepEqual(read, [expected, expected, expected, expected])
  await Promise.all([sourceAdmin, admin, old, moved, forwarded].map((each) => each.disconnect()))
})
