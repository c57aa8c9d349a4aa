/**
 * Lists everything that a seed of `swarm` can draw, and maps the product's commands, configs and log effects to it [pure].
 * registry.test.ts fails if the product has one that is not listed here. Every run prints what is listed as not simulated.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type DrawName } from "../faults/generate.ts"

export interface FeatureRule {
  /** Two features with the scope `topic` form a pair only if they affect the same topic. */
  readonly scope: "topic" | "cluster"
  /** The probability that a seed draws the feature, if it has drawn all of `needs`. */
  readonly chance: number
  /** These features must come earlier in the table. */
  readonly needs: ReadonlyArray<string>
}

const ofTopic = (chance: number, ...needs: Array<string>): FeatureRule => ({ scope: "topic", chance, needs })
const ofCluster = (chance: number, ...needs: Array<string>): FeatureRule => ({ scope: "cluster", chance, needs })

export const FEATURES = {
  // Features of the product.
  local: ofTopic(0.75),
  async: ofTopic(0.4),
  inline: ofTopic(0.4),
  "auto-inline": ofTopic(0.5),
  transactions: ofTopic(0.5),
  pipelining: ofTopic(0.4),
  "broker-aliases": ofCluster(0.25),
  groups: ofTopic(0.5),
  "share-groups": ofTopic(0.35),
  compaction: ofTopic(0.3),
  retention: ofTopic(0.2),
  merging: ofTopic(0.4),
  "auto-create": ofTopic(0.5),
  "garbage-collection": ofCluster(0.3),
  "shadow-acls": ofCluster(0.2),
  pools: ofCluster(0.15),
  "entries-in-flight": ofCluster(0.7),
  "agent-groups": ofCluster(0.25, "groups"),
  mirror: ofTopic(0.55),
  forward: ofTopic(0.8, "mirror"),
  reverse: ofTopic(0.7, "mirror"),
  "switched-producer": ofTopic(0.5, "mirror"),
  "late-writer": ofTopic(0.45, "mirror"),

  // Actions of the operators.
  move: ofTopic(0.65),
  snapshot: ofTopic(0.3),
  "add-partitions": ofTopic(0.25),
  "delete-records": ofTopic(0.25),
  undelete: ofTopic(0.2),
  "new-topic": ofCluster(0.15),
  scrub: ofCluster(0.2),
  users: ofCluster(0.15),
  drain: ofCluster(0.15),
  evacuate: ofCluster(0.15),
  "application-drill": ofCluster(0.15),
  "new-source-topic": ofTopic(0.4, "mirror"),
  pause: ofCluster(0.3, "mirror"),
  restart: ofTopic(0.5, "mirror"),
  promote: ofTopic(0.65, "mirror"),
  "forced-promotion": ofTopic(0.15, "mirror"),
  rollback: ofTopic(0.7, "promote", "reverse"),
  "carry-over": ofTopic(0.8, "promote", "late-writer"),
  "end-feed": ofTopic(0.2, "promote", "reverse"),
  "delete-mirror": ofCluster(0.3, "promote"),
  advice: ofCluster(0.5, "mirror"),

  // Mistakes of the operators.
  "changed-default": ofCluster(0.5),
  "recreated-topic": ofTopic(0.2),
  "recreated-source-topic": ofTopic(0.15, "mirror"),
  "wrong-source": ofCluster(0.15, "mirror"),
  "older-file": ofCluster(0.2, "mirror"),
  "hasty-abandon": ofCluster(0.25),

  // Faults, and disasters with their runbooks.
  "agent-faults": ofCluster(0.3),
  "network-faults": ofCluster(0.3),
  "database-faults": ofCluster(0.3),
  "bucket-faults": ofCluster(0.3),
  "source-faults": ofCluster(0.3, "mirror"),
  "database-loss": ofCluster(0.35),
  "region-loss": ofCluster(0.5),
  restore: ofCluster(0.5)
} as const satisfies Record<string, FeatureRule>

export type Feature = keyof typeof FEATURES
export const FEATURE_NAMES = Object.keys(FEATURES) as ReadonlyArray<Feature>

/** A part of the product belongs to a feature, is used by every seed, or is a known gap. */
export type Use = Feature | "always" | { readonly notSimulated: string }

const NO_CLUSTER = { notSimulated: "they neither read nor change the state of a cluster" }
const ADAPTER = { notSimulated: "they test or prepare an adapter that the simulation replaces" }
const REAL_PROCESS = { notSimulated: "they start or measure real processes" }
const KAFKA_CLIENT = { notSimulated: "they only send Kafka's requests, as any client does" }
const SECURITY = { notSimulated: "simulated clients do not authenticate" }
const FIXED_SCENARIO = { notSimulated: "only other scenarios have them" }
const LONG_HISTORY = { notSimulated: "they need more transactions than a seed has" }
const NO_ACTOR = { notSimulated: "no actor uses them yet" }

export const COMMANDS = {
  agent: "always",
  status: "always",
  clients: "always",
  "storage status": "undelete",
  "storage undelete": "undelete",
  "snapshot create": "snapshot",
  "snapshot list": "snapshot",
  "snapshot show": "snapshot",
  "snapshot delete": "snapshot",
  "region drain": "drain",
  "region evacuate": "evacuate",
  "region restore": "drain",
  "region abandon": "region-loss",
  "metadata recover": "restore",
  "metadata rebuild": "database-loss",
  "metadata refused": NO_ACTOR,
  "mirror apply": "mirror",
  "mirror list": "mirror",
  "mirror status": "mirror",
  "mirror plan": "mirror",
  "mirror verify": "mirror",
  "mirror pause": "pause",
  "mirror resume": "pause",
  "mirror restart": "restart",
  "mirror promote": "promote",
  "mirror rollback": "rollback",
  "mirror carry-over": "carry-over",
  "mirror end-feed": "end-feed",
  "mirror confirm-owner": "restore",
  "mirror delete": "delete-mirror",
  scrub: "scrub",
  playground: REAL_PROCESS,
  health: REAL_PROCESS,
  config: NO_CLUSTER,
  init: NO_CLUSTER,
  "acls denials": "shadow-acls",
  "users set": "users",
  "users list": "users",
  "users delete": "users",
  "users import": "users",
  "topic create": "new-topic",
  "topic describe": "move",
  "topic release": "recreated-topic",
  "acls add": KAFKA_CLIENT,
  "acls list": KAFKA_CLIENT,
  "acls remove": KAFKA_CLIENT,
  "dynamic-config list": KAFKA_CLIENT,
  "dynamic-config remove": KAFKA_CLIENT,
  "dynamic-config set": KAFKA_CLIENT,
  "quotas list": KAFKA_CLIENT,
  "quotas remove": KAFKA_CLIENT,
  "quotas set": KAFKA_CLIENT,
  "topic alter": KAFKA_CLIENT,
  "topic consume": KAFKA_CLIENT,
  "topic delete": KAFKA_CLIENT,
  "topic list": KAFKA_CLIENT,
  "topic produce": KAFKA_CLIENT,
  "group list": KAFKA_CLIENT,
  "group describe": KAFKA_CLIENT,
  "group reset": KAFKA_CLIENT,
  "group delete": KAFKA_CLIENT,
  drill: "application-drill",
  "segment inspect": NO_CLUSTER,
  "topology check": NO_CLUSTER,
  "buckets check": ADAPTER,
  "metadata migrate": ADAPTER,
  "metadata status": "always",
  "metadata check": "always",
  "metadata sql": NO_CLUSTER,
  cost: REAL_PROCESS,
  bench: REAL_PROCESS
} as const satisfies Record<string, Use>

/** The configs that Meridian adds to Kafka's. */
export const CONFIGS: Readonly<Record<string, Use>> = {
  "meridian.placement": "move",
  "meridian.inline": "inline",
  "meridian.inline.auto.enable": "auto-inline",
  "meridian.inline.max.bytes.per.second": "auto-inline",
  "meridian.inline.auto.bytes.per.second": "auto-inline",
  "meridian.default.placement": "changed-default",
  "meridian.delete.grace.ms": NO_ACTOR,
  "meridian.record.validation.enable": NO_ACTOR
}

/** Nearly every new feature adds a kind of effect to the log. */
export const EFFECTS: Readonly<Record<LogEffect["kind"], Use>> = {
  genesis: "always",
  "epoch-begun": "always",
  "format-raised": "always",
  "archive-set": "always",
  "time-passed": "always",
  indexed: "always",
  configured: "always",
  "topic-created": "always",
  "producer-ids-allocated": "always",
  "segment-committed": "always",
  "topic-deleted": "recreated-topic",
  "topic-kept": "recreated-topic",
  "topic-restored": "undelete",
  "partitions-created": "add-partitions",
  "log-start-moved": "delete-records",
  "offsets-committed": "groups",
  "rewrite-stepped": "merging",
  "move-ended": "move",
  "shared-ranges-listed": "garbage-collection",
  "inline-committed": "inline",
  "inline-declined": "inline",
  "runs-packed": "inline",
  "pack-deferred": "inline",
  "pack-written": "inline",
  "runs-inlined": "transactions",
  "producer-initialized": "transactions",
  "transaction-extended": "transactions",
  "transaction-ended": "transactions",
  "transactional-ids-expired": "transactions",
  "segment-at-risk": "async",
  "copies-confirmed": "async",
  "region-abandoned": "region-loss",
  "snapshot-requested": "snapshot",
  "snapshot-taken": "snapshot",
  "snapshot-removed": "snapshot",
  "producers-claimed": SECURITY,
  "feed-advanced": "reverse",
  "offset-writes-noted": "reverse",
  "jumps-paged": LONG_HISTORY,
  "late-records-carried": "carry-over",
  "topic-purged": FIXED_SCENARIO,
  "group-changed": FIXED_SCENARIO,
  "offsets-removed": FIXED_SCENARIO,
  "security-changed": "users",
  "share-member-changed": "share-groups",
  "shares-reset": "share-groups",
  "share-floors-set": "database-loss",
  "share-updated": "share-groups"
}

export const FAULTS: Readonly<Record<DrawName, Use>> = {
  kill: "agent-faults",
  stop: "agent-faults",
  freeze: "agent-faults",
  "worker-fault": "agent-faults",
  "clock-jump": "agent-faults",
  "region-dark": "agent-faults",
  cut: "network-faults",
  "cut-outside": "network-faults",
  isolate: "network-faults",
  "long-isolation": "network-faults",
  slow: "network-faults",
  "reset-connections": "network-faults",
  "database-fault": "database-faults",
  "database-fails-agent": "database-faults",
  "database-away": "database-faults",
  "bucket-fault": "bucket-faults",
  "bucket-away": "bucket-faults",
  "source-kill": "source-faults",
  "source-freeze": "source-faults",
  "source-fault": "source-faults",
  "source-cut": "source-faults",
  "database-clock-jump": FIXED_SCENARIO,
  "database-clock-wrong": FIXED_SCENARIO
}

/** The gaps that have no command, config, effect or fault of their own. */
export const OTHER_GAPS: Readonly<Record<string, Use>> = {
  "drills of a whole region": REAL_PROCESS,
  "zones and tiering": FIXED_SCENARIO,
  "leaders by zone": {
    notSimulated: "all agents of a simulated region are in one zone, and the system test `zones` covers them"
  },
  "lowered limits": FIXED_SCENARIO,
  "rolling upgrades of the format": FIXED_SCENARIO,
  "completed evacuations": FIXED_SCENARIO,
  "damaged or emptied buckets": FIXED_SCENARIO,
  "backups older than storage.free.delay.ms": FIXED_SCENARIO,
  "faults after a disaster": FIXED_SCENARIO,
  "compressed batches": FIXED_SCENARIO,
  tombstones: FIXED_SCENARIO,
  "offsets in transactions": FIXED_SCENARIO,
  "transactions and retention at the source": FIXED_SCENARIO,
  "enforced and mirrored ACLs": SECURITY,
  "resets of share groups": NO_ACTOR,
  "share groups at the source": NO_ACTOR,
  quotas: NO_ACTOR
}
