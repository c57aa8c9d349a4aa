/**
 * Runs the shell commands of a documentation page exactly as they are written.
 *
 * The commands use the default ports and the `.meridian` directory of the clone. They therefore run in a network
 * namespace of their own, with the test's directory mounted over `.meridian`. Kafka's scripts are replaced by scripts
 * that start the same classes.
 */
import { strict as assert } from "node:assert"
import { once } from "node:events"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { installKafka, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { toolClass } from "../../peers/apache-kafka/kafka.ts"
import { stop } from "../../peers/child-process.ts"
import { startInOwnNetwork } from "../../peers/own-network.ts"
import { build } from "../harness.ts"
import { type Context } from "../system-test.ts"
import { repository } from "../../support/repository.ts"

const KAFKA_TOOLS = ["acls", "configs", "console-consumer", "console-producer", "server-start", "storage", "topics"]

export const readPage = (name: string): string => readFileSync(join(repository, "docs", name), "utf8")

export const shellBlocksOf = (markdown: string): string[] =>
  [...markdown.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block]) => block!)

/**
 * Starts a playground with the first command, runs the others in a second shell, and returns their output. Every
 * command must succeed.
 */
export async function runPageCommands({ dir, onEnd }: Context, [start, ...others]: readonly string[]): Promise<string> {
  await writeKafkaTools(join(dir, "tools"))
  await build()
  const script = [
    "exec 2>&1",
    'mkdir -p .meridian && mount --bind "$1" .meridian || exit',
    'PATH="$1/tools:$PATH"',
    `${start} > "$1/playground-output.log" 2>&1 &`,
    'until grep -qs "^ready in" "$1/playground-output.log"; do kill -0 $!; sleep 0.2; done',
    `(\n${others.join("\n")}\n)`
  ]
  let printed = ""
  const shell = startInOwnNetwork("sh", ["-ec", script.join("\n"), "sh", dir], {
    cwd: repository,
    logFile: join(dir, "commands.log"),
    onStdout: (text) => void (printed += text)
  })
  onEnd(async () => await stop(shell))
  const [code] = await once(shell.child, "close")
  assert.equal(code, 0, printed)
  return printed
}

async function writeKafkaTools(folder: string): Promise<void> {
  mkdirSync(folder)
  const flags = javaArguments(`${await installKafka()}/*`, 512).map((flag) => `'${flag}'`)
  for (const name of KAFKA_TOOLS) {
    const script = `#!/bin/sh\nexec java ${flags.join(" ")} ${toolClass(name)} "$@"\n`
    writeFileSync(join(folder, `kafka-${name}.sh`), script, { mode: 0o755 })
  }
}
