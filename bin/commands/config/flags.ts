/** The flags and help of `meridian config`. */
import { Effect } from "effect"
import { Argument } from "effect/cli"
import { command, listedIn, type Flags } from "../shared/command.ts"
import { argument, config, settingFlags } from "../shared/common-flags.ts"

export type ConfigFlags = Flags<typeof configFlags>
const configFlags = {
  names: argument("setting", "Settings to show (default: all)").pipe(Argument.variadic()),
  config,
  settings: settingFlags
}

export const configCommand = command("config", {
  summary: "Shows the settings that an agent would use here, and the source of each; --help describes them all",
  changes: "nothing",
  examples: ["meridian config flush.interval.ms --config topology.yaml"],
  flags: configFlags,
  run: async (flags) => (await import("./config.ts")).run(flags)
}).pipe(listedIn("prepare", 2))

/** Prints the settings reference after the help of `meridian config`. The lazy import keeps other commands fast. */
export const settingsHelp = (width: number): Effect.Effect<void> =>
  Effect.flatten(Effect.promise(async () => (await import("./config.ts")).printReference(width)))
