/**
 * Goal: the commands of docs/migration.md work as they are written, and the page's example of a plan is real.
 * Method: two playgrounds, one of which is the source. The test runs the commands of each section, and moves its own
 * clients as the section describes. Only the `source` of the mirror file is replaced.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { readPage, shellBlocksOf } from "../../system/manual/page-commands.ts"
import { until } from "../../support/until.ts"
import { mirrorOf, readUntilLast, type Started, startWith } from "./mirrored-playgrounds.ts"
import { HOST } from "../started-playground.ts"

const PAGE = readPage("migration.md")

/** Returns the runbook of a cluster. `unused` has the headings of the sections whose commands have not run yet. */
const openRunbook = (cluster: Started) => {
  const sections = PAGE.split(/^## /m).map((text) => [text.split("\n")[0], shellBlocksOf(text)] as const)
  const commands = new Map(sections.filter(([, blocks]) => blocks.length > 0))
  const unused = new Set(commands.keys())
  const run = async (heading: string): Promise<string> => {
    let printed = ""
    for (const line of commands.get(heading).flatMap((block) => block.split("\n"))) {
      const [program, group, action, ...words] = line.split(" ").map((word) => word.replace(/^'(.*)'$/, "$1"))
      assert.deepEqual([program, group], ["meridian", "mirror"])
      const args = words.map((word) => (word.endsWith(".yaml") ? join(cluster.dir, word) : word))
      const { exitCode, stdout, stderr } = await mirrorOf(cluster)(action, ...args)
      assert.strictEqual(exitCode, 0, `${line}\n${stdout}${stderr}`)
      printed += stdout
    }
    unused.delete(heading)
    return printed
  }
  const untilPlan = (expected: RegExp): Promise<string> => {
    let plan = ""
    return until(
      () => `the plan matches ${expected}:\n${plan}`,
      async () => expected.test((plan = (await mirrorOf(cluster)("plan", "old")).stdout)) && plan
    )
  }
  return { run, untilPlan, unused }
}

const writeMirrorFile = (copy: Started, source: Started): string => {
  const file = join(copy.dir, "old.yaml")
  const written = /^```yaml\n(.*?)^```/ms.exec(PAGE)[1]
  writeFileSync(file, written.replace(/^source:\n( .*\n)+/m, `source: { bootstrap: "${HOST}:${source.port}" }\n`))
  return file
}

const startProducer = async ({ client }: Started) => {
  const producer = client.producer({ idempotent: true })
  await producer.connect()
  const send = (value: string) => producer.send({ topic: "orders", messages: [{ value }] })
  return { send, stop: () => producer.disconnect() }
}

/** Starts the group `billing`, which adds the values that it reads to `billed`. */
const startBilling = async ({ client }: Started, billed: Array<string>) => {
  const consumer = client.consumer({ groupId: "billing", maxWaitTimeInMs: 100 })
  await consumer.subscribe({ topic: "orders", fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void billed.push(String(message.value)) })
  return consumer
}

const untilCommitted = async ({ client }: Started, offset: number): Promise<void> => {
  const admin = client.admin()
  await until(`billing has offset ${offset}`, async () => {
    const [{ partitions }] = await admin.fetchOffsets({ groupId: "billing", topics: ["orders"] })
    return partitions[0].offset === String(offset)
  })
  await admin.disconnect()
}

it("moves applications, rolls back and finishes with the commands of the runbook", async () => {
  const [source, copy] = await Promise.all([startWith("old"), startWith("new")])
  const admin = source.client.admin()
  const topics = ["orders", "lines", "counts", "wordcount-counts-changelog"]
  await admin.createTopics({ topics: topics.map((topic) => ({ topic })) })
  await admin.disconnect()
  const [atSource, moved, billed] = [await startProducer(source), await startProducer(copy), []]
  const { run, untilPlan, unused } = openRunbook(copy)
  const file = writeMirrorFile(copy, source)
  let billing = await startBilling(source, billed)
  await atSource.send("direct")
  await untilCommitted(source, 1)
  await until(
    "the cluster has format level 5",
    async () => (await mirrorOf(copy)("apply", "--dry-run", file)).exitCode === 0
  )

  assert.match(await run("Assess your Kafka"), /4 of \d topics matched[^]*differences from the source: none/)
  await run("1. Start the mirror")
  await untilPlan(/orders +forwarded +1 +0 +1 +0 /)
  await moved.send("forwarded")
  assert.match(await run("2. Move the producers"), /producers that have moved:\n {2}test of User:ANONYMOUS: orders/)
  const example = /^ {4}topic +stage .*$/m.exec(PAGE)[0]
  assert.include((await untilPlan(/./)).replaceAll(/ +/g, " "), example.trim().replaceAll(/ +/g, " "))

  await untilCommitted(copy, 2)
  await billing.disconnect()
  assert.match(await run("3. Move the consumers"), /billing +synced/)
  billing = await startBilling(copy, billed)
  await untilPlan(/orders +forwarded +1 +1 +0 +1 /)

  assert.match(await run("4. Promote"), /orders is writable here/)
  await moved.send("promoted")
  await untilCommitted(source, 3)
  await untilPlan(/orders +fed back +0 +- +0 +1 +end the feed/)
  assert.lengthOf((await run("Move transactional, Streams and Connect applications")).match(/is writable here/g), 3)

  await atSource.send("late")
  await untilPlan(
    /what blocks the rollback:\n {2}orders: the reverse feed has stopped[^]*carry-over old --topic orders/
  )
  assert.match(await run("Carry over late records"), /orders\/0: 1 record carried over/)

  assert.match(await run("Roll back to the source"), /orders is a mirror topic again/)
  await untilPlan(/orders +rolled back/)
  await moved.send("last")
  const expected = ["direct", "forwarded", "promoted", "late", "last"]
  assert.deepEqual(await readUntilLast(source, "orders"), expected)
  await until("billing has read everything", () => billed.includes("last"))
  assert.deepEqual(billed, expected)

  await run("4. Promote")
  assert.match(await run("5. Finish"), /mirror old is deleted/)
  assert.isEmpty([...unused])
  await Promise.all([atSource.stop(), moved.stop(), billing.disconnect()])
})
