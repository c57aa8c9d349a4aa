/** The flags and help of `meridian segment`. */
import { command, commandGroup, listedIn } from "../shared/command.ts"
import { argument, toggle } from "../shared/common-flags.ts"

const inspect = command("inspect", {
  summary: "Shows the contents of a segment, and validates it",
  changes: "nothing",
  examples: ["meridian segment inspect downloaded-segment --records"],
  flags: {
    file: argument("file", "Segment file, as it is stored in a bucket"),
    records: toggle("records", "Show every record")
  },
  run: async (flags) => (await import("./inspect.ts")).run(flags)
})

export const segment = commandGroup("segment", "Inspects segments, the objects that contain the records", [
  inspect
]).pipe(listedIn("develop", 1))
