/** The flags and help of `meridian buckets`. */
import { command, commandGroup, listedIn } from "../shared/command.ts"
import { config } from "../shared/common-flags.ts"

const check = command("check", {
  summary: "Tests every operation on every bucket of the topology; prints fixes and exits with 1 if one fails",
  changes: "nothing",
  examples: ["meridian buckets check --config topology.yaml"],
  flags: { config },
  run: async (flags) => (await import("./check.ts")).check(flags.config)
})

export const buckets = commandGroup("buckets", "Checks the buckets that store the segments", [check]).pipe(
  listedIn("prepare", 3)
)
