/** The flags and help of `meridian metadata`. */
import { Flag } from "effect/cli"
import { command, commandGroup, listedIn, type Flags } from "../shared/command.ts"
import {
  config,
  dryRun,
  optional,
  repeated,
  text,
  toggle,
  topicPatterns,
  topologyFile
} from "../shared/common-flags.ts"

const load = () => import("./metadata.ts")
const loadArchive = () => import("./recover-command.ts")

const migrate = command("migrate", {
  summary: "Creates the tables, or upgrades them to the current schema",
  changes: "irreversibly",
  examples: ["meridian metadata migrate --config topology.yaml"],
  flags: { config, dryRun: dryRun("whether the tables would be created or upgraded") },
  run: async (flags) => (await load()).migrate(flags.config, flags.dryRun)
})

const status = command("status", {
  summary: "Shows each shard's sequencer, epoch, rows, checkpoint and lag, and the live agents",
  changes: "nothing",
  examples: ["meridian metadata status --config topology.yaml"],
  flags: { config },
  run: async (flags) => (await load()).status(flags.config)
})

const check = command("check", {
  summary:
    "Checks the database's version, permissions, schema, clock and latency; exits with 2 if agents cannot use it",
  changes: "nothing",
  examples: [
    "meridian metadata check --config topology.yaml",
    "meridian metadata check --config topology.yaml --archive"
  ],
  flags: {
    config,
    archive: toggle(
      "archive",
      "Instead, proves that the archive in the buckets would rebuild this database; exits with 1 if not"
    )
  },
  run: async ({ archive, config }) =>
    archive ? (await loadArchive()).checkArchive(config) : (await import("./check.ts")).check(config)
})

const recoveryFlags = (accepted: string) => ({
  config,
  dryRun: dryRun("the verdict, and what would be restored (the default)"),
  accept: toggle("accept", accepted),
  acceptGaps: toggle(
    "accept-gaps",
    "With --accept: continues although the verdict is incomplete, and salvages the records that the buckets have"
  )
})

const topicName = repeated(
  "topic-name",
  "ID=NAME",
  "The name of a topic that is in neither the database nor the archive (default: recovered-ID); may be repeated"
)

const rebuild = command("rebuild", {
  summary:
    "Fills an empty database from the archive in the buckets, to replace a lost database or to move to another one",
  changes: "irreversibly",
  examples: [
    "meridian metadata rebuild --config topology.yaml --dry-run",
    "meridian metadata rebuild --config topology.yaml --accept"
  ],
  flags: {
    ...recoveryFlags("Fills the database. Agents can no longer use any earlier database of the cluster"),
    topicName
  },
  run: async (flags) => (await loadArchive()).run({ ...flags, command: "rebuild" })
})

const recover = command("recover", {
  summary:
    "Like rebuild, but continues from a database that has lost rows, such as a restored backup or a lagging standby",
  changes: "irreversibly",
  examples: [
    "meridian metadata recover --config topology.yaml --dry-run",
    "meridian metadata recover --config topology.yaml --accept"
  ],
  flags: {
    ...recoveryFlags("Adds the archived rows that the database lacks, and allows agents to start again"),
    withoutArchive: toggle(
      "without-archive",
      "Continues from the database alone, and gives up the changes that only the archive has. Use it if the archive is damaged"
    ),
    topicName
  },
  run: async (flags) => (await loadArchive()).run(flags)
})

export type RefusedFlags = Flags<typeof refusedFlags>
const refusedFlags = {
  config,
  exportFile: optional(
    text("export", "FILE"),
    "New file that gets one line of JSON for each record, with keys and values in base64"
  ),
  topics: topicPatterns("topic", 0, "to list or export, or a topic's id (default: all)"),
  set: optional(
    text("set"),
    "Bucket set to list or export (default: all). Pinned records are exported only with their set, local=REGION"
  ),
  isDelete: toggle("delete", "Deletes all of these records from all buckets; needs --accept"),
  dryRun: dryRun("what would be exported or deleted"),
  accept: toggle("accept", "Confirm that the records are deleted for good")
}

const refused = command("refused", {
  summary:
    "Lists, exports or deletes the records that a rebuild has kept in the buckets instead of restoring them; exits with 1 if it could not process all of them",
  changes: "irreversibly",
  examples: [
    "meridian metadata refused --config topology.yaml",
    "meridian metadata refused --config topology.yaml --export refused.jsonl --topic orders",
    "meridian metadata refused --config topology.yaml --delete --accept"
  ],
  flags: refusedFlags,
  run: async (flags) => (await import("./refused/refused.ts")).run(flags)
})

const sql = command("sql", {
  summary: "Prints every SQL statement that Meridian can send; each ends with a semicolon at the end of a line",
  changes: "nothing",
  examples: ["meridian metadata sql --dialect cockroachdb --config topology.yaml"],
  flags: {
    dialect: Flag.Literals("dialect", ["postgres", "cockroachdb"]).pipe(
      Flag.withDescription("SQL dialect of the statements")
    ),
    config: topologyFile(
      "Topology file that supplies the regions in CockroachDB statements (default: us-east-1, us-west-2 and eu-west-1)"
    )
  },
  run: async (flags) => (await load()).sql(flags.dialect, flags.config)
})

export const metadata = commandGroup("metadata", "Manages and checks the metadata database", [
  migrate,
  status,
  check,
  rebuild,
  recover,
  refused,
  sql
]).pipe(listedIn("prepare", 4))
