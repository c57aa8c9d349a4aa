/**
 * Runs the walk-through in the first section of docs/security.md, and then checks that the reading application cannot
 * write.
 */
import { strict as assert } from "node:assert"
import { readPage, runPageCommands, shellBlocksOf } from "./page-commands.ts"
import { type SystemTest } from "../system-test.ts"

export const securityPage: SystemTest = {
  name: "security page: its ten commands give TLS, an administrator and two applications",
  needs: ["kcat", "kafka", "network-namespaces", "meridian"],
  deadlineMs: 400_000,
  run: async (context) => {
    const [, section = ""] = readPage("security.md").split("\n## ")
    const commands = shellBlocksOf(section).flatMap((block) => block.split("\n\n"))
    assert.equal(commands.length, 10)
    const writeAsReader = commands.at(-2)!.replaceAll("checkout", "shipping")
    const printed = await runPageCommands(context, [...commands, `! ${writeAsReader}`])
    assert.match(printed, /^order-1$[^]*Topic authorization failed/m)
  }
}
