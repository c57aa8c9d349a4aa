/** The flags and help of `meridian region`. */
import { command, commandGroup, handledBy, listedIn, type Flags } from "../shared/command.ts"
import { argument, clusterFlags, dryRun, toggle } from "../shared/common-flags.ts"

const name = argument("region", "Name of the region")

const changing = (action: "drain" | "evacuate" | "restore", summary: string) =>
  command(action, {
    summary,
    changes: "reversibly",
    examples: [`meridian region ${action} us-west-2`],
    flags: { region: name, ...clusterFlags },
    run: async (flags) => (await import("./region.ts")).run({ action, ...flags })
  })

export type AbandonFlags = Flags<typeof abandonFlags>
const abandonFlags = {
  region: name,
  dryRun: dryRun("the offsets that would be given up"),
  accept: toggle(
    "accept",
    "Confirm that the offsets are given up for good, even if the region returns or they belong to committed transactions"
  ),
  ...clusterFlags
}

const abandon = command("abandon", {
  summary: "Gives up the records that only a permanently lost region had, and lists their offsets; safe to repeat",
  changes: "irreversibly",
  examples: ["meridian region abandon us-west-2 --dry-run", "meridian region abandon us-west-2 --accept"],
  flags: abandonFlags,
  run: async (flags) => (await import("./abandon.ts")).run(flags)
})

export const region = commandGroup("region", "Takes a region out of service, or returns it to service", [
  changing(
    "drain",
    "Moves the region's clients to other regions without errors; refused for the last region in service"
  ),
  changing(
    "evacuate",
    "Drains the region and copies all its records to the other regions, so that it can be shut down; safe to repeat"
  ),
  changing("restore", "Returns a drained or evacuated region to service"),
  abandon
]).pipe(
  listedIn("operate", 4),
  handledBy(async () => (await import("#replication/buckets/region-command.ts")).regionHandlers)
)
