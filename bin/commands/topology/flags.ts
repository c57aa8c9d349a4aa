/** The flags and help of `meridian topology`. */
import { command, commandGroup, listedIn } from "../shared/command.ts"
import { config } from "../shared/common-flags.ts"

const check = command("check", {
  summary: "Validates a topology file and lists all of its problems",
  changes: "nothing",
  examples: ["meridian topology check --config topology.yaml"],
  flags: { config },
  run: async (flags) => (await import("./check.ts")).check(flags.config)
})

export const topology = commandGroup("topology", "Checks the file that describes the regions, buckets and database", [
  check
]).pipe(listedIn("prepare", 1))
