/**
 * Runs docs/tutorial.md: a real Kafka is mirrored and promoted, and Kafka's console clients continue through the loss
 * of their region.
 */
import { strict as assert } from "node:assert"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { readPage, runPageCommands, shellBlocksOf } from "./page-commands.ts"
import { type SystemTest } from "../system-test.ts"

export const tutorialPage: SystemTest = {
  name: "tutorial page: its commands mirror a Kafka, promote it, and kill a region under its clients",
  needs: ["kafka", "network-namespaces", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const printed = await runPageCommands(context, shellBlocksOf(readPage("tutorial.md")))
    assert.match(printed, /^PASSED[^]*^every order was shipped once$/m)
    // The result proves nothing unless the outage has hit the producer.
    const producerLog = readFileSync(join(context.dir, "tutorial", "producer.log"), "utf8")
    assert.match(producerLog, /127\.0\.0\.1:9092.* could not be established/)
  }
}
