/** The flags and help of `meridian bench`. */
import { Argument } from "effect/cli"
import { listedIn, processCommand } from "../shared/command.ts"
import { argument } from "../shared/common-flags.ts"

export const bench = processCommand("bench", {
  summary: "Runs the benchmarks (needs a clone of the repository)",
  changes: "nothing",
  examples: ["meridian bench"],
  flags: { names: argument("benchmark", "Benchmarks to run").pipe(Argument.variadic()) },
  run: async (flags) => (await import("./bench.ts")).run(flags.names)
}).pipe(listedIn("develop", 2))
