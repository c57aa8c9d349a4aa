/** The flags and help of `meridian metadata`. */
import { Command, Flag } from "effect/cli"
import { command, config, lazily, optional, repeated, text, toggle } from "../shared/common-flags.ts"

const metadataCommand = (name: "migrate" | "status", description: string) =>
  command(name, description, { config }, (flags) =>
    lazily(async () => (await import("./metadata.ts"))[name](flags.config))
  )

const metadataCheck = command(
  "check",
  "Checks the database's version, permissions, schema, clock and latency; exits with 2 if agents cannot use it",
  { config },
  (flags) => lazily(async () => (await import("./check.ts")).check(flags.config))
)

const metadataSql = command(
  "sql",
  "Prints every SQL statement that Meridian can send; each ends with a semicolon at the end of a line",
  {
    dialect: Flag.Literals("dialect", ["postgres", "cockroachdb"]).pipe(
      Flag.withDescription("SQL dialect of the statements")
    ),
    topology: optional(
      text("topology"),
      "Topology file that supplies the regions in CockroachDB statements (default: us-east-1, us-west-2 and eu-west-1)"
    )
  },
  (flags) => lazily(async () => (await import("./metadata.ts")).sql(flags.dialect, flags.topology))
)

const metadataRecover = command(
  "recover",
  "Reports what is lost and recovers the cluster after the database has lost acknowledged rows, as in a failover to a lagging standby",
  {
    config,
    accept: toggle("accept", "Restores the records that the buckets still have, and allows agents to start again"),
    acceptGaps: toggle(
      "accept-gaps",
      "With --accept: continues although the records that it lists may be lost, repeated or misplaced"
    ),
    searchAgain: toggle(
      "search-again",
      "Also searches the buckets that an earlier recovery could not reach, for topics that became async or pinned after its backup"
    ),
    topicName: repeated(
      "topic-name",
      "ID=NAME",
      "The name of a topic that was created after the backup (default: recovered-ID); may be repeated"
    )
  },
  (flags) => lazily(async () => (await import("./recover-command.ts")).run(flags))
)

export const metadata = Command.make("metadata").pipe(
  Command.withDescription("Manages and checks the metadata database"),
  Command.withSubcommands([
    metadataCommand("migrate", "Creates the tables, or upgrades them to the current schema"),
    metadataCommand("status", "Shows each shard's sequencer, epoch, rows, checkpoint and lag, and the live agents"),
    metadataCheck,
    metadataRecover,
    metadataSql
  ])
)
