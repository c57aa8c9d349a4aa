/** A violation of one of the product's guarantees, with the name of the check and the facts that show the violation. */
export class CheckFailed extends Error {
  override readonly name = "CheckFailed"
  readonly check: CheckName
  readonly facts: Readonly<Record<string, unknown>>

  constructor(check: CheckName, message: string, facts: Readonly<Record<string, unknown>> = {}) {
    super(message)
    this.check = check
    this.facts = facts
  }
}

/** Every check, with the guarantee that it verifies. Each one needs a mutation that makes it fail. */
export const CHECKS = {
  "acknowledged-lost": "what was acknowledged is in the log and readable for ever",
  "acknowledged-before-log": "nothing is acknowledged before its entry is in the log (invariant 5)",
  replicated: "no agent applies a row that no standby has (invariant 5)",
  doubled: "a record of an idempotent producer, or one attempt of any other, is in the log once",
  order:
    "the records of an idempotent producer, and those of one connection, are in each partition in the order in which they were sent",
  offsets: "offsets are dense: no gap, none used twice",
  content: "an offset has one content for ever, whoever reads it wherever",
  "high-watermark":
    "no high watermark goes back or ahead of the log, and no linearizable answer is behind an earlier one",
  "log-start": "a log start only goes forward, over takeovers and restores too, and nothing below it is given",
  "kept-long-enough": "nothing is deleted for its age before its time, whatever one clock says",
  "visible-at-once": "what was acknowledged or created anywhere is visible to whoever asks anywhere after that",
  "definite-failure": "what was surely refused is never in the log",
  "durable-before-log":
    "when an entry appears, W buckets in distinct regions hold each of its segments whole (invariant 2)",
  "written-once": "an object key has one content for ever (invariant 1)",
  chain: "rows follow on each other by seq and nonce; a row of an epoch that is over has no effect (invariant 3)",
  results: "entries hold what Kafka's rules say, by a second opinion",
  "folds-agree": "all agents' applies are equal at equal seq (invariant 4)",
  "producer-ids": "a producer id is given once",
  fenced: "an idempotent producer that keeps the protocol never gets a fatal error",
  healthy: "no agent logs an error or ends by itself, unless the scenario allows for it",
  bounded: "queues and buffers stay within their bounds, and are empty at the end (invariant 11)",
  buffers: "no pooled buffer is used after its last release, and agents that stop have released all of theirs",
  "lost-rows":
    "after the database has lost acknowledged rows nothing is acknowledged, and all agents end, until the loss is accepted",
  available: "while the database fails one agent, the others go on without it: pauses are short, and ever more seldom",
  "led-away": "an agent that is stopped leads its clients to others, and cuts none off",
  roles: "in a stable cluster, agents do the work of their roles, and other work only if a role is missing",
  liveness: "when all faults have healed, everything goes on within a bounded time",
  healed: "what a bucket missed is copied there, byte for byte, and no row of it is left",
  paged: "a run leaves memory only when an index page in the database contains it",
  listed: "every segment that the log refers to is in memory or in a list, and in a list when the cluster is at rest",
  "referred-kept":
    "nothing that the log refers to is deleted, a damaged copy only by who holds a sound one (invariant 8)",
  "orphans-gone": "what nothing refers to is deleted from all buckets when its time has come, and damage is mended",
  freed: "what is deleted leaves buckets and database, after the delay and within a bounded time",
  erased: "no object in a bucket has a record that was deleted longer ago than the erasure deadline (invariant 21)",
  merged: "a merged segment has each record at its offset, and everything is merged within a bounded time",
  restored: "a rebuild or recovery succeeds, every record of its log is readable, and all work goes on",
  verdict:
    "a complete log has every acknowledged commit and is unchanged, and an incomplete one needs the operator's consent",
  "offsets-once": "no offset is used again after a rebuild, and a running consumer skips no record of the log",
  accounted: "every batch of the lost rows that a bucket has is restored, or is kept as refused or skipped",
  archived: "the archive keeps up with the log, and a rebuild from it equals the database",
  evacuated: "a bucket is given up only when a quorum of buckets stays, and these have all its segments",
  moved: "a segment leaves a zone only when it is wherever it moves to, and then within a bounded time",
  "one-owner": "of one generation of a group each partition has one member who commits",
  "stale-member": "no agent keeps accepting the heartbeats of a member that the log has removed from its group",
  "offsets-forward": "committed offsets do not go back, and nobody is told an older one than there was",
  consumed: "each record is processed by some member before its group commits it",
  "group-goes-on": "members are told nothing that would end them: they look for the coordinator, or join again",
  copied:
    "a mirror's copy has what its source had, at the same offsets, once; what was deleted too early is told as lost",
  "both-logs": "every acknowledged record is in both clusters once, and at the offset that its producer was told",
  "one-writer": "only the cluster that owns a topic accepts its records, and the other one only gets copies",
  fed: "the source gets Meridian's committed records once and in order, and late records are carried over once",
  "feed-stop": "a reverse feed stops only for records that another producer has written to the source",
  translated: "a group's offset in the other cluster skips no record that the group has not consumed",
  compacted:
    "compaction removes only what a later record replaces, or a tombstone after its time; in the end it has removed all that",
  contract: "nobody asks the database or a bucket for what its port does not allow",
  "offsets-kept":
    "what coordinators commit is in the log once and in order, and every agent has it, from a checkpoint as well",
  "aborted-read": "a read_committed consumer gets no record of a transaction that is aborted or still open",
  "lost-write":
    "every acknowledged batch of a committed transaction is in the log, and read_committed consumers get it",
  torn: "a transaction ends whole, in all of its partitions, and no request of one transaction affects another",
  "zombie-fenced": "a producer that has been fenced neither writes nor commits",
  "offsets-in-step": "a group's offsets change if and only if the transaction with the matching output commits",
  "transactions-end": "every transaction ends after the faults have stopped, even if its producer is dead",
  "snapshot-whole": "a snapshot has the offsets of one point of the log, at which no transaction has records open",
  "snapshot-kept": "the records of a snapshot are neither deleted nor compacted while it exists",
  "snapshot-hold": "a pending snapshot holds back only transactions of its topics, and only until its wait is over",
  packed: "every inline run is packed within a bounded time, and before it moves to an index page",
  placed: "a batch is stored as its topic's placement requires, and existing records are moved after a change",
  resident: "no record of a local topic reaches the database, or a bucket or an agent of another region",
  independent: "while one placement is unavailable, the topics with other placements continue",
  "at-risk": "the log marks every segment that lacks a quorum as at risk, and all of them reach a quorum in the end",
  "given-up": "after the loss of a region, exactly the listed offsets are missing, and no consumer skips them earlier",
  "job-repeated": "a share group does not deliver a record after it has confirmed its acceptance or rejection",
  "job-skipped": "a share group passes only records that are accepted, rejected, or delivered up to the limit",
  "job-counted": "a delivery count exceeds neither the limit nor the responses that can have carried the record",
  claimed: "what a status, a plan, a verification or a dry run claims is true",
  simulator: "the simulation itself went on"
} as const

export type CheckName = keyof typeof CHECKS
