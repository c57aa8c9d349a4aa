/** The flags and help of `meridian mirror`. */
import { Argument, Command, Flag } from "effect/cli"
import { clusterFlags, command, lazily, optional, text, toggle } from "../shared/common-flags.ts"

const name = Argument.String("name").pipe(Argument.withDescription("Name of the mirror"))
const topics = text("topic").pipe(
  Flag.atLeast(0),
  Flag.withDescription("Name or pattern of a topic; may be repeated (default: all topics of the mirror)")
)
const requiredTopics = text("topic").pipe(
  Flag.atLeast(1),
  Flag.withDescription("Name or pattern of a topic; may be repeated")
)
const excludedTopics = text("exclude-topic").pipe(
  Flag.atLeast(0),
  Flag.withDescription("Name or pattern of a topic to exclude; may be repeated")
)
const verbose = toggle("verbose", "List all topics and groups, instead of only the first ones")
const load = () => import("./mirror.ts")

const apply = command(
  "apply",
  "Creates or updates a mirror, which continuously copies topics, records, configs and committed offsets",
  {
    file: Argument.String("file").pipe(Argument.withDescription("YAML file that describes the mirror")),
    dryRun: toggle("dry-run", "Show which topics and groups match, without changing anything"),
    allowActiveClients: toggle("allow-active-clients", "Remove `forward` even if producers have recently used it"),
    allowUnpin: toggle("allow-unpin", "Apply a file that ends or changes a pin, so that records leave their region"),
    replaceSource: optional(text("replace-source"), "Id of another cluster that becomes the mirror's source"),
    verbose,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).apply(flags))
)

const list = command("list", "Lists the mirrors", clusterFlags, (flags) =>
  lazily(async () => (await load()).list(flags))
)

const status = command(
  "status",
  "Shows the lag of each topic, the state of each group, and all problems",
  {
    name,
    partitions: toggle("partitions", "Show each partition"),
    groups: toggle("groups", "Show all groups, instead of only the first ones"),
    json: toggle("json", "Print JSON"),
    check: toggle("check", "Exit with code 1 if there is any problem, or if any lag is unknown"),
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).status(flags))
)

const plan = command(
  "plan",
  "Shows the stage of each topic, which clients still use the source, what blocks the promotion, and the next step",
  { name, topics, excludedTopics, json: toggle("json", "Print JSON"), verbose, ...clusterFlags },
  (flags) => lazily(async () => (await load()).plan(flags))
)

const changing = (action: "pause" | "resume", description: string) =>
  command(action, description, { name, ...clusterFlags }, (flags) =>
    lazily(async () => (await load()).change({ action, ...flags }))
  )

const allowAbandoned = toggle(
  "allow-abandoned",
  "Continue even if topics lack abandoned records that the source may still have"
)

const promote = command(
  "promote",
  "Waits until the source is quiet and everything is copied, then makes the mirror topics writable",
  {
    name,
    topics,
    excludedTopics,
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
    dryRun: toggle("dry-run", "Show what the promotion would wait for or refuse, without changing anything"),
    verbose,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await import("./promote.ts")).promote(flags))
)

const rollback = command(
  "rollback",
  "Makes the source the owner of promoted topics again, and resumes mirroring; needs `reverse: true`",
  {
    name,
    topics,
    excludedTopics,
    dryRun: toggle("dry-run", "Show what the rollback would wait for or refuse, without changing anything"),
    verbose,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await import("./rollback.ts")).rollback(flags))
)

const endFeed = command(
  "end-feed",
  "Permanently stops feeding promoted topics back to the source, after which they cannot be rolled back",
  { name, topics: requiredTopics, excludedTopics, allowAbandoned, ...clusterFlags },
  (flags) => lazily(async () => (await load()).endFeed(flags))
)

const withoutSource = toggle(
  "without-source",
  "Delete the topics without checking the source, although this cluster may have their last copy"
)

const confirmOwner = command(
  "confirm-owner",
  "States which cluster owns the topics that a recovery of the database holds, and ends the hold",
  {
    name,
    owner: Flag.Literals("owner", ["meridian", "source"]).pipe(
      Flag.withDescription("meridian: the topics accept writes again; source: they are deleted, and mirrored again")
    ),
    topics: requiredTopics,
    excludedTopics,
    withoutSource,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).confirmOwner(flags))
)

const carryOver = command(
  "carry-over",
  "Appends the records that reached the source after the promotion to the promoted topics, exactly once",
  {
    name,
    topics,
    excludedTopics,
    dryRun: toggle("dry-run", "Count the late records, without changing anything"),
    ...clusterFlags
  },
  (flags) => lazily(async () => (await import("./carry-over.ts")).carryOver(flags))
)

const verify = command(
  "verify",
  "Compares the mirror topics, and the promoted topics that are fed back, with their source, while both stay in use",
  {
    name,
    topics,
    excludedTopics,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await import("./verify.ts")).verify(flags))
)

const restart = command(
  "restart",
  "Deletes mirror topics, and copies them again if they still match",
  {
    name,
    topics: requiredTopics,
    excludedTopics,
    withoutSource,
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).restart(flags))
)

const remove = command(
  "delete",
  "Deletes a mirror, and keeps its promoted topics",
  {
    name,
    deleteTopics: toggle("delete-topics", "Also delete the mirror topics that are not promoted"),
    ...clusterFlags
  },
  (flags) => lazily(async () => (await load()).remove(flags))
)

export const mirror = Command.make("mirror").pipe(
  Command.withDescription("Copies topics from another Kafka cluster at the same offsets, and takes over from it"),
  Command.withSubcommands([
    apply,
    list,
    status,
    plan,
    changing("pause", "Stops copying until the mirror is resumed"),
    changing("resume", "Continues copying from where the mirror was paused"),
    verify,
    restart,
    promote,
    rollback,
    carryOver,
    endFeed,
    confirmOwner,
    remove
  ])
)
