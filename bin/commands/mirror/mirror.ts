/**
 * `meridian mirror …`: copies topics from another Kafka cluster at the same offsets, and takes over from that cluster.
 *
 * The agents do the work. This command sends requests to any agent and prints the responses. It is safe to interrupt
 * while it shows progress.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type Problem, problemText } from "#core/config/problem.ts"
import { plural } from "#core/model/text/formatting.ts"
import { mirrorTimeoutMs } from "#replication/mirror/command-timeout.ts"
import { type MirrorResponses } from "#replication/mirror/commands.ts"
import { isMirrorDocument, parseMirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { type SendMirrorCommand } from "#replication/mirror/verify/partition-check.ts"
import { abandonedCopyLines, feedLossesOf, lossesOf, problemsOf } from "#replication/mirror/status/problems.ts"
import { EXCLUDING, isSelected } from "#replication/mirror/document/topic-patterns.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { readTextFile } from "../../process/read-text-file.ts"
import { type ClusterFlags, readClusterTarget, sendClusterCommand } from "../shared/cluster-client.ts"
import { linesText, listed, print, quietly } from "../shared/output.ts"
import { planText } from "./plan-text.ts"
import { mirrorStatusText, type StatusDetail } from "./status-text.ts"
import { type Detail, previewText, summaryText } from "./text.ts"
import { namesText } from "#replication/mirror/mirrored-topic.ts"
import { nameConflictLines } from "#replication/mirror/ownership/local-topics.ts"

export type MirrorFlags = ClusterFlags & { readonly name: string }

/** The topic patterns of a command. An empty list means all topics of the mirror. */
export type TopicFlags = MirrorFlags & {
  readonly topics: ReadonlyArray<string>
  readonly excludedTopics: ReadonlyArray<string>
}

/** Returns the patterns in the form that agents expect. */
export const patternsOf = ({
  topics,
  excludedTopics
}: Pick<TopicFlags, "topics" | "excludedTopics">): ReadonlyArray<string> => [
  ...topics,
  ...excludedTopics.map((pattern) => `${EXCLUDING}${pattern}`)
]

export type Send = SendMirrorCommand<CommandFailed>

export const withCluster = <A>(
  flags: ClusterFlags,
  use: (send: Send) => Effect.Effect<A, CommandFailed>
): Effect.Effect<A, CommandFailed> =>
  quietly(
    Effect.flatMap(readClusterTarget(flags), (target) =>
      use(
        (action, args = {}) =>
          sendClusterCommand({
            ...target,
            command: "mirror",
            arguments: { action, ...args },
            timeoutMs: mirrorTimeoutMs({ action })
          }) as Effect.Effect<MirrorResponses[typeof action], CommandFailed>
      )
    )
  )

interface ApplyFlags extends Detail {
  readonly file: string
  readonly dryRun: boolean
  readonly allowActiveClients: boolean
  readonly allowUnpin: boolean
  readonly replaceSource: string | undefined
}

export const apply = ({ file, dryRun, verbose, allowActiveClients, allowUnpin, ...flags }: ClusterFlags & ApplyFlags) =>
  withCluster(flags, (send) =>
    Effect.gen(function* () {
      const refuse = (problems: ReadonlyArray<Problem>) =>
        invalid(linesText(listed(file, problems.map(problemText))).trimEnd())
      const document = parseMirrorDocument(yield* readTextFile(file, "the mirror's document"))
      if (!isMirrorDocument(document)) return yield* refuse(document)
      const { preview, applied } = yield* send("apply", {
        document,
        isDryRun: dryRun,
        allowsActiveClients: allowActiveClients,
        allowsUnpin: allowUnpin,
        replacement: flags.replaceSource
      })
      yield* print(previewText(preview, { verbose }))
      if (preview.problems.length > 0) return yield* refuse(preview.problems)
      if (applied === undefined) return yield* print(DRY_RUN)
      const { name, isPaused } = applied
      yield* print(
        isPaused
          ? `mirror ${name} was updated, and stays paused until \`meridian mirror resume ${name}\`\n`
          : `mirror ${name} is running: \`meridian mirror status ${name}\` shows its progress\n`
      )
    })
  )

export const DRY_RUN = "nothing was changed (--dry-run)\n"

export const list = (flags: ClusterFlags) =>
  withCluster(flags, (send) =>
    Effect.flatMap(send("list"), (mirrors) =>
      print(mirrors.length === 0 ? "there are no mirrors\n" : linesText(mirrors.map(summaryText)))
    )
  )

interface StatusFlags extends StatusDetail {
  readonly json: boolean
  readonly check: boolean
}

export const status = ({ name, ...flags }: MirrorFlags & StatusFlags) =>
  withCluster(flags, (send) => showStatus(send, name, flags))

export const showStatus = Effect.fnUntraced(function* (send: Send, name: string, flags: StatusFlags) {
  const response = yield* send("status", { name })
  const problems = problemsOf(response)
  yield* print(flags.json ? `${JSON.stringify({ ...response, problems })}\n` : mirrorStatusText(response, flags))
  if (flags.check && problems.length > 0)
    return yield* failed(`mirror ${name} has ${plural(problems.length, "problem")}`)
})

export const plan = ({ name, ...flags }: TopicFlags & Detail & { readonly json: boolean }) =>
  withCluster(flags, (send) =>
    Effect.flatMap(send("plan", { name, topics: patternsOf(flags) }), (response) =>
      print(flags.json ? `${JSON.stringify(response)}\n` : planText(response, flags))
    )
  )

export const change = ({ action, name, ...flags }: MirrorFlags & { readonly action: "pause" | "resume" }) =>
  withCluster(flags, (send) =>
    Effect.flatMap(send(action, { name }), (response) => print(`${summaryText(response)}\n`))
  )

export const remove = ({ name, deleteTopics, ...flags }: MirrorFlags & { readonly deleteTopics: boolean }) =>
  withCluster(flags, (send) => deleteMirror(send, name, { deleteTopics }))

/** Deleting a mirror also deletes its list of lost and late records, so that list is printed one last time. */
export const deleteMirror = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  { deleteTopics }: { readonly deleteTopics: boolean }
) {
  const last = yield* send("status", { name })
  const losses = [...lossesOf(last), ...feedLossesOf(last)]
  yield* print(
    linesText(listed("warning: the mirror has not copied these records, and its deletion ends this report", losses))
  )
  yield* printWarnings([
    ...nameConflictLines(last),
    ...abandonedCopyLines(last, (topic) => last.promoted.includes(topic))
  ])
  if (deleteTopics) {
    // A pause makes forwarded writes fail, so a deletion that is going to be refused must not pause the mirror.
    yield* deletableTopics(send, name, [])
    yield* send("pause", { name })
    yield* deleteCopies(send, name, [], { withoutSource: true })
  }
  const endedFeeds = (yield* send("delete", { name }))?.endedFeeds ?? []
  if (endedFeeds.length > 0) {
    yield* print(
      linesText([
        `these topics are no longer written to the source, and cannot be rolled back: ${namesText(endedFeeds)}`
      ])
    )
  }
  yield* print(`mirror ${name} is deleted\n`)
})

const printWarnings = (warnings: ReadonlyArray<string>) => print(linesText(warnings.map((line) => `warning: ${line}`)))

interface DiscardFlags {
  readonly withoutSource: boolean
}

export const restart = ({ name, ...flags }: TopicFlags & DiscardFlags) =>
  flags.topics.every((pattern) => pattern.startsWith(EXCLUDING))
    ? invalid("--topic: name the topics to restart, or write '*' for all")
    : withCluster(flags, (send) =>
        Effect.andThen(
          deleteCopies(send, name, patternsOf(flags), flags),
          print("topics that still match the mirror will be copied again\n")
        )
      )

interface EndFeedFlags {
  readonly allowAbandoned: boolean
}

export const endFeed = ({ name, ...flags }: TopicFlags & EndFeedFlags) =>
  flags.topics.every((pattern) => pattern.startsWith(EXCLUDING))
    ? invalid("--topic: name the topics whose feed ends, or write '*' for all")
    : withCluster(flags, (send) => endFeeds(send, name, patternsOf(flags), flags))

export const endFeeds = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  patterns: ReadonlyArray<string>,
  { allowAbandoned }: EndFeedFlags
) {
  const last = yield* send("status", { name })
  yield* printWarnings(
    abandonedCopyLines(last, (topic) => last.promoted.includes(topic) && isSelected(patterns, topic))
  )
  const topics = yield* send("end-feed", { name, topics: patterns, allowsAbandoned: allowAbandoned })
  if (topics.length === 0) return yield* print("none of the selected topics is fed back\n")
  yield* print(linesText(topics.map((topic) => `topic ${topic} is no longer fed back, and cannot be rolled back`)))
})

const CONFIRMED = {
  meridian: "accepts writes again",
  source:
    "is deleted, and will be copied from the source again. To keep records that the source lacks, run `meridian storage undelete` with --as before the topic's grace period ends"
}

export const confirmOwner = ({
  name,
  owner,
  ...flags
}: TopicFlags & DiscardFlags & { readonly owner: keyof typeof CONFIRMED }) =>
  withCluster(flags, (send) =>
    Effect.flatMap(
      send("confirm-owner", { name, owner, topics: patternsOf(flags), isWithoutSource: flags.withoutSource }),
      (topics) =>
        print(
          topics.length === 0
            ? "the owner of all selected topics is already known\n"
            : linesText(topics.map((topic) => `topic ${topic} ${CONFIRMED[owner]}`))
        )
    )
  )

/** Lists the selected mirror topics, and fails if one of them is in a snapshot. */
const deletableTopics = (send: Send, name: string, topics: ReadonlyArray<string>) =>
  send("topics", { name, topics, isForDeletion: true })

const deleteCopies = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  topics: ReadonlyArray<string>,
  { withoutSource }: DiscardFlags
) {
  for (const some of chunksOf(yield* deletableTopics(send, name, topics), programLimits.mirrorTopicIdsPerRequest)) {
    yield* send("restart", { name, topicIds: some.map(({ topicId }) => topicId), isWithoutSource: withoutSource })
    yield* print(linesText(some.map((topic) => `mirror topic ${topic.name} is deleted`)))
  }
})
