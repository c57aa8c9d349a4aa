/** The `meridian` command, whose subcommands are `agent` and those of all.ts. */
import { Command } from "effect/cli"
import { agent } from "./agent/flags.ts"
import * as all from "./all.ts"
import { HELP_GROUPS } from "./shared/command.ts"

const listed = [agent, ...Object.values(all)].sort((left, right) => left.position - right.position)

export const meridian = Command.make("meridian").pipe(
  Command.withDescription("Kafka-compatible streaming on object storage, active in several regions"),
  Command.withExamples([{ command: "meridian playground" }, { command: "meridian status" }]),
  Command.withSubcommands(
    Object.entries(HELP_GROUPS).map(([name, group]) => ({
      group,
      commands: listed.filter((each) => each.group === name).map((each) => each.command)
    }))
  )
)
