/** The flags and help of `meridian drill`. */
import { Flag } from "effect/cli"
import { version } from "../../version.ts"
import { drillLimits } from "./limits.ts"
import { command, listedIn } from "../shared/command.ts"
import {
  commandConfig,
  defaulted,
  duration,
  integerIn,
  optional,
  port,
  text,
  toggle,
  topologyFile
} from "../shared/common-flags.ts"

export const drill = command("drill", {
  summary:
    "Takes a region down under load, restores it, and verifies that no record was lost or duplicated; exits with 0 only if so",
  changes: "reversibly",
  examples: ["meridian drill --dir .meridian/playground --kill-region us-west-2 --for 20s"],
  flags: {
    killRegion: text("kill-region").pipe(Flag.withDescription("The region to take down")),
    forMs: defaulted(
      duration("for", drillLimits.drillForMsMin, drillLimits.drillForMsMax),
      60_000,
      "The duration of the outage, such as 30s or 5m (default 60s)"
    ),
    how: optional(
      Flag.Literals("how", ["kill", "freeze"]),
      "On a playground, whether to kill or freeze the region's agents (default kill)"
    ),
    dir: optional(
      text("dir"),
      "The directory of a running playground, such as .meridian/playground (default: start a temporary playground)"
    ),
    portBase: optional(
      port("port-base"),
      "Start a temporary playground with this first Kafka port (default: a free port)"
    ),
    httpPortBase: optional(
      port("http-port-base"),
      "Start a temporary playground with this first HTTP port (default: the Kafka port + 25)"
    ),
    bootstrapServer: optional(
      text("bootstrap-server"),
      "Run against a deployment with these agents: REGION=HOST:PORT, separated by commas"
    ),
    commandConfig,
    config: topologyFile(
      "Topology file of the deployment, which lets the drill observe agents and repairs (default: the contents of MERIDIAN_TOPOLOGY)"
    ),
    allow: toggle("allow", "Confirm that the drill may write to the deployment and take a region down"),
    cutCommand: optional(
      text("cut-command"),
      "A shell command that takes the region down (default: the drill prompts you)"
    ),
    restoreCommand: optional(
      text("restore-command"),
      "A shell command that restores the region; it also runs if the drill is interrupted"
    ),
    rate: defaulted(
      integerIn("rate", drillLimits.drillRateMin, drillLimits.drillRateMax),
      drillLimits.drillRate,
      `The rate of each region's producer, in records per second (default ${drillLimits.drillRate})`
    ),
    reports: defaulted(text("reports"), ".meridian/drills", "The directory for the reports (default .meridian/drills)")
  },
  run: async (flags) => (await import("./drill.ts")).run({ ...flags, version })
}).pipe(listedIn("operate", 6))
