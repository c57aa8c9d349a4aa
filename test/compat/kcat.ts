/** Scenarios for Debian's kcat. Its librdkafka 2.0 is the oldest client here, and needs old versions of each API. */
import { strict as assert } from "node:assert"
import { type Finished, run } from "../peers/child-process.ts"
import { createTopic } from "../system/harness.ts"
import { type Need } from "../system/requirements.ts"
import { type Place, type Scenario, stepDeadlineMs } from "./scenario.ts"

const needs: readonly Need[] = ["kcat"]
const partitions = 3

async function kcat(place: Place, client: number, args: readonly string[], input = ""): Promise<string[]> {
  const all = ["-b", place.bootstrap(client), ...args]
  const { stdout }: Finished = await run("kcat", all, { deadlineMs: stepDeadlineMs, input })
  const lines = stdout.toString().split("\n")
  return lines.at(-1) === "" ? lines.slice(0, -1) : lines
}

const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, index) => `k${from + index}:${from + index}`)

export const kcatScenarios: readonly Scenario[] = [
  {
    client: "kcat",
    name: "-L names brokers, topics and partitions",
    needs,
    isBrief: true,
    run: async (place) => {
      const topic = place.named("listed")
      await createTopic(place.bootstrap(), topic, partitions, 1)
      const [text = ""] = await kcat(place, 1, ["-L", "-J", "-t", topic])
      const answer = JSON.parse(text) as {
        readonly brokers: ReadonlyArray<{ readonly id: number }>
        readonly topics: ReadonlyArray<{
          readonly topic: string
          readonly partitions: ReadonlyArray<{ readonly leader: number; readonly isrs: ReadonlyArray<unknown> }>
        }>
      }
      assert.equal(answer.topics[0]?.topic, topic)
      assert.equal(answer.topics[0]?.partitions.length, partitions)
      for (const { leader, isrs } of answer.topics[0]?.partitions ?? []) {
        assert(
          answer.brokers.some(({ id }) => id === leader),
          `leader ${leader} is not among the brokers`
        )
        assert(isrs.length > 0, "a partition without replicas in sync")
      }
    }
  },
  {
    client: "kcat",
    name: "-G reads a topic in a group, and goes on where the group stopped",
    needs,
    isBrief: true,
    run: async (place) => {
      const topic = place.named("grouped")
      const group = place.named("group")
      await createTopic(place.bootstrap(), topic, partitions, 1)
      const produce = ["-P", "-t", topic, "-K:", "-X", "acks=all"]
      const read = ["-G", group, "-X", "auto.offset.reset=earliest", "-e", "-q", "-f", "%k:%s\\n", topic]
      await kcat(place, 0, produce, numbers(0, 300).join("\n"))
      assert.deepEqual((await kcat(place, 1, read)).sort(), numbers(0, 300).sort(), "the first member")
      await kcat(place, 0, produce, numbers(300, 400).join("\n"))
      assert.deepEqual((await kcat(place, 2, read)).sort(), numbers(300, 400).sort(), "the second member")
    }
  },
  {
    client: "kcat",
    name: "-Q and -o s@TIME find offsets by time",
    needs,
    run: async (place) => {
      const topic = place.named("timed")
      await createTopic(place.bootstrap(), topic, 1, 1)
      const produce = async (from: number): Promise<void> => {
        await kcat(place, 0, ["-P", "-t", topic, "-K:", "-X", "acks=all"], numbers(from, from + 10).join("\n"))
      }
      await produce(0)
      const [last = ""] = (await kcat(place, 1, ["-C", "-q", "-e", "-t", topic, "-f", "%T\\n"])).slice(-1)
      // kcat timestamps records with this machine's clock. The next ten must be newer than the first ten.
      while (Date.now() <= Number(last)) await new Promise((resolve) => setImmediate(resolve))
      const betweenMs = Date.now()
      await produce(10)
      const [found = ""] = await kcat(place, 2, ["-Q", "-t", `${topic}:0:${betweenMs}`])
      assert.match(found, /\boffset 10$/)
      const read = await kcat(place, 1, ["-C", "-q", "-e", "-t", topic, "-o", `s@${betweenMs}`, "-f", "%k:%s\\n"])
      assert.deepEqual(read, numbers(10, 20))
      const [end = ""] = await kcat(place, 1, ["-Q", "-t", `${topic}:0:-1`])
      assert.match(end, /\boffset 20$/)
    }
  },
  {
    client: "kcat",
    name: "headers, null values and every codec come back as they were sent",
    needs,
    run: async (place) => {
      const topic = place.named("codecs")
      await createTopic(place.bootstrap(), topic, 1, 1)
      const codecs = ["none", "gzip", "snappy", "lz4", "zstd"]
      for (const codec of codecs) {
        const args = ["-P", "-t", topic, "-K:", "-Z", "-z", codec, "-H", `codec=${codec}`, "-X", "acks=all"]
        await kcat(place, 0, args, `full:${"value ".repeat(100)}\nempty:\n`)
      }
      const read = await kcat(place, 1, ["-C", "-q", "-e", "-t", topic, "-f", "%h %k %S\\n"])
      assert.deepEqual(
        read,
        codecs.flatMap((codec) => [`codec=${codec} full 600`, `codec=${codec} empty -1`])
      )
    }
  }
]
