/**
 * Goal: all commands follow the same rules, so that a new one cannot forget `--json`, `--dry-run` or an example.
 * Method: the help of every command in the program's list. Examples are parsed, but not run.
 */
import { globSync, readFileSync } from "node:fs"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { assert, describe, it } from "@effect/vitest"
import { Context, Effect, Option } from "effect"
import { CliOutput, Command, type HelpDoc } from "effect/cli"
import { meridian } from "../../../bin/commands/root-command.ts"
import { Changes } from "../../../bin/commands/shared/command.ts"
import { helpText } from "../../../bin/commands/shared/help.ts"

/** These commands run servers or other programs, and have no result. */
const WITHOUT_RESULT = ["meridian playground", "meridian agent", "meridian bench"]

const commandsBelow = (path: string, command: Command.Command.Any): ReadonlyArray<[string, Command.Command.Any]> => [
  [path, command],
  ...command.subcommands.flatMap(({ commands }) =>
    commands.flatMap((each) => commandsBelow(`${path} ${each.name}`, each))
  )
]

/** Parses the arguments of one command, and returns the help if they ask for it. */
const parse = Effect.fnUntraced(function* (command: Command.Command.Any, args: ReadonlyArray<string>) {
  let help: HelpDoc.HelpDoc | undefined
  const present = (event) => Effect.sync(() => void (help = event.helpDoc))
  const idle = Command.withHandler(command as never, () => Effect.void)
  yield* Effect.provideService(Command.runWith(idle, { version: "" })(args), CliOutput.Presenter, { present })
  return help!
}, Effect.provide(NodeServices.layer))

it("lists every top-level command in a group", () => {
  for (const { group } of meridian.subcommands) assert.isString(group)
})

/** Returns the commands that the messages in these files suggest. */
const suggestedIn = (patterns: ReadonlyArray<string>, exclude: ReadonlyArray<string> = []) => {
  const texts = globSync(patterns, { exclude }).map((file) =>
    readFileSync(file, "utf8")
      .replaceAll(/\/\*\*.*?\*\/|\/\/ .*?$/gms, "")
      .replaceAll(/\$\{.*?\}|\{\{.*?\}\}/g, "NAME")
  )
  const lines = new Set(texts.flatMap((text) => text.match(/(?<=[ "\\]`)meridian\s[^`\\]+/g) ?? []))
  assert.isAbove(lines.size, 15)
  return Array.from(lines, (line) => {
    const words = line.split(/\s+/)
    const [path, command] = commandsBelow("meridian", meridian).findLast(([each]) =>
      `${words.join(" ")} `.startsWith(`${each} `)
    )!
    return { line, command, args: words.slice(path.split(" ").length) }
  })
}

it.effect("the commands that the status and the alerts suggest have their arguments", () =>
  Effect.gen(function* () {
    for (const { command, args } of suggestedIn(["reports/status/**/*.ts", "terraform/dashboards/rules.yaml"]))
      yield* parse(command, args)
  })
)

it.effect("a command that a message or an alert suggests names a topology if it needs one", () =>
  Effect.gen(function* () {
    const sources = ["{backends,bin,core,regions,replication,reports}/**/*.ts", "terraform/dashboards/rules.yaml"]
    // The texts of the settings are a part of the manual.
    for (const { line, command, args } of suggestedIn(sources, ["core/config/settings.ts"])) {
      const names = (yield* parse(command, ["--help"])).flags.map(({ name }) => name)
      if (names.includes("config") && !names.includes("bootstrap-server")) assert.include(args, "--config", line)
    }
  })
)

describe.each(commandsBelow("meridian", meridian))("%s", (path, command) => {
  it.effect("has a help with an example, which fits into 60 columns and loses no word", () =>
    Effect.gen(function* () {
      const help = yield* parse(command, ["--help"])
      const text = helpText(help, 60)
      assert.include(text, `EXAMPLES\n  ${path}`)
      for (const line of text.split("\n")) assert.isAtMost(line.length, 60, line)
      for (const { description } of help.flags)
        assert.include(text.replace(/\s+/g, " "), Option.getOrThrow(description))
    })
  )

  if (command.subcommands.length > 0) return

  it.effect("accepts its examples", () =>
    Effect.forEach(command.examples, (example) => {
      const words = example.command.replaceAll("'", "").split(" ")
      assert.strictEqual(words.splice(0, path.split(" ").length).join(" "), path)
      return parse(command, words)
    })
  )

  it.effect("spells its flags like the other commands", () =>
    Effect.gen(function* () {
      const { flags, args = [] } = yield* parse(command, ["--help"])
      const names = flags.map(({ name }) => name)
      if (!WITHOUT_RESULT.includes(path)) assert.include(names, "json")
      if (Context.getUnsafe(command.annotations, Changes) === "irreversibly") assert.include(names, "dry-run")
      for (const { name, type, description } of [...flags, ...args]) {
        const text = Option.getOrThrow(description)
        if (text.startsWith("Older spelling of")) continue
        const isTime = /\b(ms|seconds|minutes|hours|days|interval|delay|timeout|ttl|wait)\b/.test(name)
        if (isTime || /^(the )?(duration|time|how long)\b/i.test(text)) assert.strictEqual(type, "DURATION", name)
        assert.notMatch(name, /-(ms|seconds|minutes|hours|days)$/, "the unit belongs in the value")
        assert.strictEqual(name === "config", /^(the )?topology file/i.test(text), `the topology is --config: ${name}`)
        if (names.includes(name) && /(^|-)topics?$/.test(name) && type !== "boolean")
          assert.strictEqual(type, "PATTERN")
      }
    })
  )
})
