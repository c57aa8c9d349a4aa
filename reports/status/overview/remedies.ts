/**
 * What an operator should do about a problem, and where the manual explains it [pure].
 *
 * A runbook is a path from the package's root. Every agent serves the manual under the same path (bin/agent/manual.ts).
 */
import { shellWord } from "#core/model/text/shell-words.ts"

export const RUNBOOKS = {
  acls: "docs/security.md#enable-acls-on-a-running-cluster",
  addRegion: "docs/operations.md#add-a-region",
  agent: "docs/disasters.md#an-agent-is-lost",
  agentGroups: "docs/reference/agent-groups.md#read-only-agent-groups",
  archive: "docs/reference/status.md#the-archive",
  atRisk: "docs/operations.md#respond-to-segments-at-risk",
  bucket: "docs/disasters.md#a-bucket-is-lost",
  clock: "docs/reference/databases.md#clock",
  credentials: "docs/reference/tls.md#renewal-and-expiry",
  database: "docs/disasters.md#the-database-is-down",
  drain: "docs/operations.md#drain-a-region",
  erasure: "docs/reference/storage.md#when-an-erasure-is-late",
  evacuate: "docs/operations.md#evacuate-a-region",
  forwarding: "docs/reference/status.md#forwarded-topics",
  guestListeners: "docs/reference/placements.md#clients-of-pinned-topics",
  inline: "docs/reference/databases.md#inline-records",
  lag: "docs/operations.md#a-consumer-lags",
  limits: "docs/reference/limits.md#monitored-limits",
  lostRecords: "docs/disasters.md#records-are-lost",
  lostRows: "docs/disasters.md#the-database-has-lost-rows",
  owner: "docs/disasters.md#confirm-the-owner-of-promoted-topics",
  packs: "docs/reference/storage.md#when-packs-cannot-be-written",
  patroni: "docs/reference/databases.md#the-version-of-patroni",
  region: "docs/disasters.md#a-region-is-temporarily-down",
  removeRegion: "docs/operations.md#remove-a-region",
  repair: "docs/operations.md#repair-missing-or-damaged-copies",
  roles: "docs/reference/roles.md#when-a-role-is-missing",
  settings: "docs/reference/settings.md#shared-settings",
  survival: "docs/reference/databases.md#surviving-a-region",
  topology: "docs/reference/configuration.md#when-the-file-changes",
  transaction: "docs/operations.md#end-a-transaction-that-is-open-too-long",
  upgrade: "docs/operations.md#upgrade-the-cluster"
} as const

export interface Remedy {
  /** What to do, in whole sentences. Commands are in backticks. */
  readonly advice: string
  readonly runbook: (typeof RUNBOOKS)[keyof typeof RUNBOOKS]
}

export const remedy = (name: keyof typeof RUNBOOKS, advice: string): Remedy => ({ advice, runbook: RUNBOOKS[name] })

/** Advice calls the topology file `topology.yaml`. This inserts the agent's own file, or none if it uses MERIDIAN_TOPOLOGY. */
export const withTopologyFile = <Problem extends Remedy>(problem: Problem, file: string | undefined): Problem => {
  const flag = file === undefined ? "" : ` --config ${shellWord(file)}`
  return { ...problem, advice: problem.advice.replaceAll(" --config topology.yaml", () => flag) }
}

export const CHECK_BUCKETS =
  "Run `meridian buckets check --config topology.yaml` on an agent's machine, which names the cause and its fix."
export const CHECK_DATABASE =
  "Run `meridian metadata check --config topology.yaml` on an agent's machine, which names the cause and its fix."
export const RESTORE_OBJECTS = remedy(
  "lostRecords",
  "Restore the objects that `meridian scrub --config topology.yaml --deep` lists."
)

/** The remedies for the problems that only one agent can see, and which it reports as text. */
export const NOTE_REMEDIES = {
  acls: remedy("acls", "Give all agents the same `acl.mode`, which must not be `off` while ACLs exist."),
  clock: remedy("clock", "Check the time service on the machines of that agent and of the database."),
  credentials: remedy("credentials", "Replace the file with a valid one. Agents load it without a restart."),
  databaseServers: remedy("database", CHECK_DATABASE),
  guestListeners: remedy("guestListeners", "Add the guest listener, and restart those agents."),
  guestPorts: remedy("removeRegion", "Remove the flag from the agent's command."),
  inline: remedy("inline", CHECK_DATABASE),
  laterLog: remedy("lostRows", "Point the agents at the later database, or stop them and recover this one."),
  topology: remedy("topology", "Restore the missing bucket or region in the topology file.")
}

export type Notes = { readonly [Subject in keyof typeof NOTE_REMEDIES]?: ReadonlyArray<string> }
