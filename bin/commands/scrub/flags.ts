/** The flags and help of `meridian scrub`. */
import { command, listedIn, type Flags } from "../shared/command.ts"
import { config, dryRun, optional, text, toggle } from "../shared/common-flags.ts"

export type ScrubFlags = Flags<typeof scrubFlags>
const scrubFlags = {
  config,
  dryRun: dryRun("what would be repaired or deleted"),
  deep: toggle("deep", "Read every copy in full and check its bytes, not only its size"),
  deleteOrphans: toggle(
    "delete-orphans",
    "Delete segments that the log does not refer to, except those that a rebuild has skipped; refused if a bucket was used with a later log than the database has"
  ),
  set: optional(text("set"), "Bucket set to scrub (default: all)")
}

export const scrub = command("scrub", {
  summary:
    "Compares the segments that the log refers to with the contents of the buckets, and repairs missing and damaged copies; exits with 1 if a segment still lacks a copy afterwards",
  changes: "irreversibly",
  examples: ["meridian scrub --config topology.yaml --deep --dry-run"],
  flags: scrubFlags,
  run: async (flags) => (await import("./scrub.ts")).run(flags)
}).pipe(listedIn("operate", 5))
