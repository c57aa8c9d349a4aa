/** The flags and help of `meridian drill`. */
import { Flag } from "effect/cli"
import { version } from "../../version.ts"
import { drillLimits, REPORTS } from "./limits.ts"
import { command, handledBy, listedIn, type Flags } from "../shared/command.ts"
import {
  commandConfig,
  defaulted,
  dryRun,
  duration,
  integerIn,
  optional,
  port,
  text,
  toggle,
  topologyFile
} from "../shared/common-flags.ts"

export type DrillFlags = Flags<typeof drillFlags>
const drillFlags = {
  killRegion: text("kill-region").pipe(Flag.withDescription("The region to take down")),
  forMs: defaulted(
    duration("for", drillLimits.drillForMsMin, drillLimits.drillForMsMax),
    60_000,
    "The duration of the outage, such as 30s or 5m (default 60s)"
  ),
  clientId: optional(
    text("client-id", "PATTERN"),
    "Make the region unreachable only for the clients with this client id, which may contain * and ?"
  ),
  principal: optional(text("principal"), "Make the region unreachable only for this principal, written as User:NAME"),
  dryRun: dryRun("the clients that --client-id and --principal select"),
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
    "Run against a deployment with these agents: REGION=HOST:PORT, separated by commas; for one application, HOST:PORT suffices"
  ),
  commandConfig,
  config: topologyFile(
    "Topology file of the deployment, which lets the drill observe agents and repairs (default: the contents of MERIDIAN_TOPOLOGY)"
  ),
  allow: toggle(
    "allow",
    "Confirm that the drill may write to the deployment and take a region down, or interrupt the application"
  ),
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
  reports: defaulted(text("reports"), REPORTS, `The directory for the reports (default ${REPORTS})`)
}

export const drill = command("drill", {
  summary:
    "Takes a region down under load and verifies every record, or takes it from one application and reports its failover",
  changes: "reversibly",
  examples: [
    "meridian drill --dir .meridian/playground --kill-region us-west-2 --for 20s",
    "meridian drill --kill-region us-west-2 --client-id 'billing-*' --allow"
  ],
  flags: drillFlags,
  run: async (flags) =>
    flags.clientId === undefined && flags.principal === undefined && !flags.dryRun
      ? (await import("./drill.ts")).run({ ...flags, version })
      : (await import("./application/application.ts")).run(flags)
}).pipe(
  listedIn("operate", 6),
  handledBy(async () => (await import("./application/handlers.ts")).drillHandlers)
)
