/** The flags and help of `meridian playground`. */
import { Flag } from "effect/cli"
import { programLimits } from "../../limits.ts"
import { listedIn, processCommand, type Flags } from "../shared/command.ts"
import { defaulted, integerIn, logFormat, optional, port, repeated, text, toggle } from "../shared/common-flags.ts"

export type PlaygroundFlags = Flags<typeof playgroundFlags>
const playgroundFlags = {
  dir: defaulted(
    text("dir"),
    ".meridian/playground",
    "Directory for the playground's data (default .meridian/playground)"
  ),
  metadata: optional(
    text("metadata"),
    "URL of a database server, postgres://… (default: a SQLite file in the directory); saved for later starts"
  ),
  realistic: toggle(
    "realistic",
    "Emulate the delays of distant regions, cloud buckets and a replicated database, and use production defaults"
  ),
  emulatedDatabase: optional(
    Flag.Literals("emulated-database", ["postgres", "cockroachdb"]),
    "Database whose timing --realistic emulates (default: the topology's choice, or postgres)"
  ),
  host: optional(
    text("host"),
    "Address to listen on for clients and HTTP (default 127.0.0.1, which only this machine can reach)"
  ),
  advertisedHost: optional(
    text("advertised-host"),
    "Name or address by which clients reach this machine (default: --host, or the host name if --host is 0.0.0.0)"
  ),
  portBase: defaulted(
    port("port-base"),
    9092,
    "Kafka port of the first region (default 9092); the other regions use +100 and +200, and agents talk to each other at +50"
  ),
  httpPortBase: defaulted(
    port("http-port-base"),
    8080,
    "HTTP port of the first region (default 8080); the other regions use +100 and +200"
  ),
  agentsPerRegion: defaulted(
    integerIn("agents-per-region", 1, programLimits.playgroundAgentsPerRegionMax),
    1,
    "Number of agents in each region (default 1); they use consecutive ports"
  ),
  groups: repeated(
    "group",
    "NAME[:read-only]",
    "Agent group with one agent in each region, on the next free ports; may be repeated"
  ),
  listeners: repeated(
    "listener",
    "PROTOCOL[=PORT]",
    "PLAINTEXT (default), SSL, SASL_PLAINTEXT or SASL_SSL, with generated certificates; may be repeated; saved for later starts"
  ),
  settings: repeated("setting", "NAME=VALUE", "Setting for all agents; may be repeated; saved for later starts"),
  noRestart: toggle("no-restart", "Do not restart an agent that dies"),
  logFormat
}

export const playground = processCommand("playground", {
  summary: "Runs three regions on this machine, with agents, buckets and a database, to try Meridian",
  changes: "nothing",
  examples: [
    "meridian playground",
    "meridian playground --realistic",
    "meridian playground --host 0.0.0.0 --advertised-host meridian"
  ],
  flags: playgroundFlags,
  isEndless: () => true,
  run: async (flags) => (await import("./playground.ts")).run(flags)
}).pipe(listedIn("run", 1))
