/** The flags and help of `meridian region`. */
import { Argument, Command } from "effect/cli"
import { clusterFlags, command, lazily, toggle } from "../shared/common-flags.ts"

const regionName = Argument.String("region").pipe(Argument.withDescription("Name of the region"))

const regionCommand = (action: "drain" | "evacuate" | "restore", description: string) =>
  command(action, description, { region: regionName, ...clusterFlags }, (flags) =>
    lazily(async () => (await import("./region.ts")).run({ action, ...flags }))
  )

const abandon = command(
  "abandon",
  "Gives up the records that only a permanently lost region had, and lists their offsets; safe to repeat",
  {
    region: regionName,
    dryRun: toggle("dry-run", "Only list the offsets that would be given up"),
    accept: toggle(
      "accept",
      "Confirm that the offsets are given up for good, even if the region returns or they belong to committed transactions"
    ),
    json: toggle("json", "Print JSON"),
    ...clusterFlags
  },
  (flags) => lazily(async () => (await import("./abandon.ts")).run(flags))
)

export const region = Command.make("region").pipe(
  Command.withDescription("Takes a region out of service, or returns it to service"),
  Command.withSubcommands([
    regionCommand(
      "drain",
      "Moves the region's clients to other regions without errors; refused for the last region in service"
    ),
    regionCommand(
      "evacuate",
      "Drains the region and copies all its records to the other regions, so that it can be shut down; safe to repeat"
    ),
    regionCommand("restore", "Returns a drained or evacuated region to service"),
    abandon
  ])
)
