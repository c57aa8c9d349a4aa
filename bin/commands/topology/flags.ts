/** The flags and help of `meridian topology`. */
import { Option } from "effect"
import { Argument } from "effect/cli"
import { command, commandGroup, listedIn } from "../shared/command.ts"
import { argument, config } from "../shared/common-flags.ts"

const check = command("check", {
  summary: "Validates a topology file and lists all of its problems",
  changes: "nothing",
  examples: ["meridian topology check --config topology.yaml"],
  flags: { config, file: argument("file", "Older spelling of --config").pipe(Argument.optional) },
  run: async (flags) => (await import("./check.ts")).check(Option.getOrUndefined(flags.file) ?? flags.config)
})

export const topology = commandGroup("topology", "Checks the file that describes the regions, buckets and database", [
  check
]).pipe(listedIn("prepare", 1))
