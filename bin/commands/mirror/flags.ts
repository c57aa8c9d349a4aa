/** The flags and help of `meridian mirror`. */
import { Flag } from "effect/cli"
import { command, commandGroup, handledBy, listedIn, type Flags } from "../shared/command.ts"
import { argument, clusterFlags, dryRun, optional, text, toggle, topicPatterns } from "../shared/common-flags.ts"

const load = () => import("./mirror.ts")

const name = argument("name", "Name of the mirror")
const excludedTopics = topicPatterns("exclude-topic", 0, "to exclude")
const topics = topicPatterns("topic", 0, "to select (default: all topics of the mirror)")
const requiredTopics = topicPatterns("topic", 1, "to select")
const selection = { name, topics, excludedTopics }
const requiredSelection = { ...selection, topics: requiredTopics }
const verbose = toggle("verbose", "List all topics and groups, instead of only the first ones")
const allowAbandoned = toggle(
  "allow-abandoned",
  "Continue even if topics lack abandoned records that the source may still have"
)
const withoutSource = toggle(
  "without-source",
  "Delete the topics without checking the source, although this cluster may have their last copy"
)

export type ApplyFlags = Flags<typeof applyFlags>
const applyFlags = {
  file: argument("file", "YAML file that describes the mirror"),
  dryRun: dryRun("which topics and groups match, and how this cluster differs from the source"),
  withoutCluster: toggle(
    "without-cluster",
    "In a dry run, compare the source with a new cluster, and contact no agent (default: if the default addresses have none)"
  ),
  allowActiveClients: toggle("allow-active-clients", "Remove `forward` even if producers have recently used it"),
  allowUnpin: toggle("allow-unpin", "Apply a file that ends or changes a pin, so that records leave their region"),
  replaceSource: optional(text("replace-source"), "Id of another cluster that becomes the mirror's source"),
  verbose,
  ...clusterFlags
}

const apply = command("apply", {
  summary: "Creates or updates a mirror, which continuously copies topics, records, configs and committed offsets",
  changes: "reversibly",
  examples: ["meridian mirror apply mirror.yaml"],
  flags: applyFlags,
  run: async (flags) => (await load()).apply(flags)
})

const list = command("list", {
  summary: "Lists the mirrors",
  changes: "nothing",
  examples: ["meridian mirror list"],
  flags: clusterFlags,
  run: async (flags) => (await load()).list(flags)
})

const status = command("status", {
  summary: "Shows the lag of each topic, the state of each group, and all problems",
  changes: "nothing",
  examples: ["meridian mirror status old --check"],
  flags: {
    name,
    partitions: toggle("partitions", "Show each partition"),
    groups: toggle("groups", "Show all groups, instead of only the first ones"),
    check: toggle("check", "Exit with code 1 if there is any problem, or if any lag is unknown"),
    ...clusterFlags
  },
  run: async (flags) => (await load()).status(flags)
})

const plan = command("plan", {
  summary:
    "Shows the stage of each topic, which clients still use the source, what blocks the promotion, and the next step",
  changes: "nothing",
  examples: ["meridian mirror plan old --topic 'orders-*'"],
  flags: { ...selection, verbose, ...clusterFlags },
  run: async (flags) => (await load()).plan(flags)
})

const changing = (action: "pause" | "resume", summary: string) =>
  command(action, {
    summary,
    changes: "reversibly",
    examples: [`meridian mirror ${action} old`],
    flags: { name, ...clusterFlags },
    run: async (flags) => (await load()).change({ action, ...flags })
  })

const pause = changing("pause", "Stops copying until the mirror is resumed")
const resume = changing("resume", "Continues copying from where the mirror was paused")

const verify = command("verify", {
  summary:
    "Compares the mirror topics, and the promoted topics that are fed back, with their source, while both stay in use",
  changes: "nothing",
  examples: ["meridian mirror verify old"],
  flags: { ...selection, ...clusterFlags },
  run: async (flags) => (await import("./verify.ts")).verify(flags)
})

const restart = command("restart", {
  summary: "Deletes mirror topics with their committed offsets, and copies them again if they still match",
  changes: "irreversibly",
  examples: ["meridian mirror restart old --topic orders --dry-run"],
  flags: { ...requiredSelection, withoutSource, dryRun: dryRun("which topics would be deleted"), ...clusterFlags },
  run: async (flags) => (await load()).restart(flags)
})

export type PromoteFlags = Flags<typeof promoteFlags>
const promoteFlags = {
  ...selection,
  withoutSource: toggle(
    "without-source",
    "Promote without contacting the source, which is down; anything not yet copied is lost"
  ),
  allowTransactional: toggle(
    "allow-transactional",
    "Promote even if transactions are open at the source; they are aborted here"
  ),
  allowActiveClients: toggle(
    "allow-active-clients",
    "Skip the quiet period, and promote even if producers or groups still use the source"
  ),
  allowAbandoned,
  dryRun: dryRun("what the promotion would wait for or refuse"),
  verbose,
  ...clusterFlags
}

const promote = command("promote", {
  summary: "Waits until the source is quiet and everything is copied, then makes the mirror topics writable",
  changes: "irreversibly",
  examples: ["meridian mirror promote old --topic orders --dry-run"],
  flags: promoteFlags,
  run: async (flags) => (await import("./promote.ts")).promote(flags)
})

const rollback = command("rollback", {
  summary: "Makes the source the owner of promoted topics again, and resumes mirroring; needs `reverse: true`",
  changes: "reversibly",
  examples: ["meridian mirror rollback old --topic orders"],
  flags: { ...selection, dryRun: dryRun("what the rollback would wait for or refuse"), verbose, ...clusterFlags },
  run: async (flags) => (await import("./rollback.ts")).rollback(flags)
})

const carryOver = command("carry-over", {
  summary: "Appends the records that reached the source after the promotion to the promoted topics, exactly once",
  changes: "irreversibly",
  examples: ["meridian mirror carry-over old --dry-run"],
  flags: { ...selection, dryRun: dryRun("the number of late records"), ...clusterFlags },
  run: async (flags) => (await import("./carry-over.ts")).carryOver(flags)
})

const endFeed = command("end-feed", {
  summary: "Permanently stops feeding promoted topics back to the source, after which they cannot be rolled back",
  changes: "irreversibly",
  examples: ["meridian mirror end-feed old --topic orders --dry-run"],
  flags: { ...requiredSelection, allowAbandoned, dryRun: dryRun("which feeds would end"), ...clusterFlags },
  run: async (flags) => (await load()).endFeed(flags)
})

const confirmOwner = command("confirm-owner", {
  summary: "States which cluster owns the topics that a recovery of the database holds, and ends the hold",
  changes: "irreversibly",
  examples: ["meridian mirror confirm-owner old --topic orders --owner source --dry-run"],
  flags: {
    name,
    owner: Flag.Literals("owner", ["meridian", "source"]).pipe(
      Flag.withDescription("meridian: the topics accept writes again; source: they are deleted, and mirrored again")
    ),
    topics: requiredTopics,
    excludedTopics,
    withoutSource,
    dryRun: dryRun("what would happen to each topic"),
    ...clusterFlags
  },
  run: async (flags) => (await load()).confirmOwner(flags)
})

const remove = command("delete", {
  summary: "Deletes a mirror, and keeps its promoted topics",
  changes: "irreversibly",
  examples: ["meridian mirror delete old --delete-topics --dry-run"],
  flags: {
    name,
    deleteTopics: toggle("delete-topics", "Also delete the mirror topics that are not promoted"),
    dryRun: dryRun("which topics would be deleted, and which feeds would end"),
    ...clusterFlags
  },
  run: async (flags) => (await load()).remove(flags)
})

const copying = [apply, list, status, plan, pause, resume, verify, restart] as const
const takingOver = [promote, rollback, carryOver, endFeed, confirmOwner] as const

export const mirror = commandGroup(
  "mirror",
  "Copies topics from another Kafka cluster at the same offsets, and takes over from it",
  [...copying, ...takingOver, remove]
).pipe(
  listedIn("topics", 5),
  handledBy(async () => (await import("#replication/mirror/commands.ts")).mirrorHandlers)
)
