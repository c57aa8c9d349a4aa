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
import { type MirrorResponses, MirrorCommand } from "#replication/mirror/mirror-requests.ts"
import { isMirrorDocument, parseMirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { abandonedCopyLines, feedLossesOf, lossesOf, problemsOf } from "#replication/mirror/status/problems.ts"
import { EXCLUDING } from "#replication/mirror/document/topic-patterns.ts"
import { namesText } from "#replication/mirror/mirrored-topic.ts"
import { nameConflictLines } from "#replication/mirror/ownership/local-topics.ts"
import { type Send as SendRequest } from "#core/server/cluster-commands.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { readTextFile } from "../../process/files.ts"
import {
  type ClusterFlags,
  connectCommand,
  NO_AGENT,
  readClusterTarget,
  senderTo,
  clusterCommand
} from "../shared/cluster-client.ts"
import { linesText, listed, print, quietly, dryRunNote, report, reportOnOneLine } from "../shared/output.ts"
import type { ApplyFlags } from "./flags.ts"
import { planText } from "./plan-text.ts"
import { mirrorStatusText, type StatusDetail } from "./status-text.ts"
import { type Detail, previewText, summaryText } from "./text.ts"
import { throughputParagraphs } from "./throughput-text.ts"

type MirrorFlags = ClusterFlags & { readonly name: string }

/** The topics of a mirror that a command applies to. An empty list of patterns means all of them. */
export interface Selection {
  readonly name: string
  readonly topics: ReadonlyArray<string>
  readonly excludedTopics: ReadonlyArray<string>
}

export type TopicFlags = ClusterFlags & Selection

/** Returns the patterns in the form that agents expect. */
export const patternsOf = ({ topics, excludedTopics }: Omit<Selection, "name">): ReadonlyArray<string> => [
  ...topics,
  ...excludedTopics.map((pattern) => `${EXCLUDING}${pattern}`)
]

export type Send = SendRequest<MirrorCommand, CommandFailed>

export const withCluster = <A>(
  flags: ClusterFlags,
  use: (send: Send) => Effect.Effect<A, CommandFailed>
): Effect.Effect<A, CommandFailed> => quietly(Effect.flatMap(connectCommand(flags, MirrorCommand), use))

export const apply = Effect.fnUntraced(function* (flags: ApplyFlags) {
  const { file, dryRun, verbose } = flags
  const refuse = (problems: ReadonlyArray<Problem>) =>
    invalid(linesText(listed(file, problems.map(problemText))).trimEnd())
  if (flags.withoutCluster && !dryRun) return yield* invalid("--without-cluster needs --dry-run")
  const target = yield* readClusterTarget(flags)
  const send = senderTo(target, MirrorCommand)
  const document = parseMirrorDocument(yield* readTextFile(file, "the mirror's document"))
  if (!isMirrorDocument(document)) return yield* refuse(document)
  const { allowActiveClients: allowsActiveClients, allowUnpin: allowsUnpin, replaceSource: replacement } = flags
  const request = { document, isDryRun: dryRun, allowsActiveClients, allowsUnpin, replacement }
  // A cluster that the user has named must respond, or a script would take its outage for a successful check.
  const isAbsent = ({ message }: CommandFailed): boolean =>
    dryRun && target.isDefault === true && message.startsWith(NO_AGENT)
  const response = flags.withoutCluster
    ? undefined
    : yield* Effect.catchIf(send("apply", request), isAbsent, () => Effect.undefined)
  if (response === undefined) {
    const { assess } = yield* Effect.promise(() => import("./assess.ts"))
    return yield* assess(document, flags, refuse)
  }
  const { preview, applied, throughput } = response
  const result = { preview, applied, throughput, isDryRun: dryRun }
  const forecast =
    dryRun && preview.problems.length === 0 ? linesText(...throughputParagraphs(throughput, { verbose })) : ""
  const text = previewText(preview, { verbose }) + (forecast && `\n${forecast}`) + appliedText(result)
  const reported = yield* report(result, () => text)
  return preview.problems.length > 0 ? yield* refuse(preview.problems) : reported
}, quietly)

const appliedText = ({ preview, applied }: MirrorResponses["apply"]): string => {
  if (applied === undefined) return dryRunNote(preview.problems.length === 0)
  const { name, isPaused } = applied
  return isPaused
    ? `mirror ${name} was updated, and stays paused until \`meridian mirror resume ${name}\`\n`
    : `mirror ${name} is running: \`meridian mirror status ${name}\` shows its progress\n`
}

export const list = clusterCommand(MirrorCommand, function* (send) {
  return yield* report(yield* send("list", {}), (all) => linesText(all.map(summaryText)) || "there are no mirrors\n")
})

type StatusFlags = StatusDetail & { readonly check: boolean }

export const status = (flags: MirrorFlags & StatusFlags) =>
  withCluster(flags, (send) => showStatus(send, flags.name, flags))

export const showStatus = Effect.fnUntraced(function* (send: Send, name: string, flags: StatusFlags) {
  const response = yield* send("status", { name })
  const problems = problemsOf(response)
  const verdict =
    flags.check && problems.length > 0 ? `mirror ${name} has ${plural(problems.length, "problem")}` : undefined
  return yield* reportOnOneLine({ ...response, problems }, () => mirrorStatusText(response, flags), verdict)
})

export const plan = clusterCommand(MirrorCommand, function* (send, flags: Selection & Detail) {
  const response = yield* send("plan", { name: flags.name, topics: patternsOf(flags) })
  return yield* reportOnOneLine(response, () => planText(response, flags))
})

export const change = clusterCommand(
  MirrorCommand,
  function* (send, flags: MirrorFlags & { action: "pause" | "resume" }) {
    return yield* report(yield* send(flags.action, { name: flags.name }), (summary) => `${summaryText(summary)}\n`)
  }
)

interface DryRun {
  readonly dryRun?: boolean
}

export const remove = ({ name, ...flags }: MirrorFlags & DryRun & { readonly deleteTopics: boolean }) =>
  withCluster(flags, (send) => deleteMirror(send, name, flags))

/** Deleting a mirror also deletes its list of lost and late records, so that list is printed one last time. */
export const deleteMirror = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  { deleteTopics, dryRun = false }: DryRun & { readonly deleteTopics: boolean }
) {
  const last = yield* send("status", { name })
  const losses = [...lossesOf(last), ...feedLossesOf(last)]
  const warnings = [...nameConflictLines(last), ...abandonedCopyLines(last, (topic) => last.promoted.includes(topic))]
  yield* print(
    linesText(listed("warning: the mirror has not copied these records, and its deletion ends this report", losses)) +
      warningsText(warnings)
  )
  const preview = dryRun ? yield* send("delete-preview", { name, deletesTopics: deleteTopics }) : undefined
  if (deleteTopics && !dryRun) {
    // A pause makes forwarded writes fail, so a deletion that is going to be refused must not pause the mirror.
    yield* deletableTopics(send, name, [])
    yield* send("pause", { name })
  }
  const deletedTopics = deleteTopics ? yield* deleteCopies(send, name, [], { withoutSource: true, dryRun }) : []
  const endedFeeds = (preview ?? (yield* send("delete", { name })))?.endedFeeds ?? []
  const ended = `these topics ${dryRun ? "would no longer be" : "are no longer"} written to the source, and cannot be rolled back`
  const lines = [
    ...(endedFeeds.length > 0 ? [`${ended}: ${namesText(endedFeeds)}`] : []),
    `mirror ${name} ${dryRun ? "would be" : "is"} deleted`
  ]
  const result = { name, deletedTopics, endedFeeds, losses, warnings, isDryRun: dryRun }
  return yield* report(result, () => linesText(lines) + dryRunNote(dryRun))
})

const warningsText = (warnings: ReadonlyArray<string>): string => linesText(warnings.map((line) => `warning: ${line}`))

type DiscardFlags = DryRun & { readonly withoutSource: boolean }

export const restart = ({ name, ...flags }: TopicFlags & DiscardFlags) =>
  flags.topics.every((pattern) => pattern.startsWith(EXCLUDING))
    ? invalid("--topic: name the topics to restart, or write '*' for all")
    : withCluster(flags, (send) => restartTopics(send, name, patternsOf(flags), flags))

export const restartTopics = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  patterns: ReadonlyArray<string>,
  { withoutSource, dryRun = false }: DiscardFlags
) {
  // A request without topics checks the source, and deletes nothing in any release.
  if (dryRun) yield* send("restart", { name, topicIds: [], isWithoutSource: withoutSource })
  const deletedTopics = yield* deleteCopies(send, name, patterns, { withoutSource, dryRun })
  const text = `topics that still match the mirror ${dryRun ? "would" : "will"} be copied again\n`
  return yield* report({ deletedTopics, isDryRun: dryRun }, () => text + dryRunNote(dryRun))
})

type EndFeedFlags = DryRun & { readonly allowAbandoned: boolean }

export const endFeed = ({ name, ...flags }: TopicFlags & EndFeedFlags) =>
  flags.topics.every((pattern) => pattern.startsWith(EXCLUDING))
    ? invalid("--topic: name the topics whose feed ends, or write '*' for all")
    : withCluster(flags, (send) => endFeeds(send, name, patternsOf(flags), flags))

export const endFeeds = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  patterns: ReadonlyArray<string>,
  { allowAbandoned, dryRun = false }: EndFeedFlags
) {
  const request = { name, topics: patterns, allowsAbandoned: allowAbandoned }
  const { topics, warnings } = yield* send(dryRun ? "end-feed-preview" : "end-feed", request)
  const outcome = dryRun ? "would no longer be fed back, and could not" : "is no longer fed back, and cannot"
  const lines = topics.map((topic) => `topic ${topic} ${outcome} be rolled back`)
  const text = warningsText(warnings) + (linesText(lines) || "none of the selected topics is fed back\n")
  return yield* report({ topics, warnings, isDryRun: dryRun }, () => text + dryRunNote(dryRun))
})

const CONFIRMED = {
  meridian: { done: "accepts writes again", planned: "would accept writes again" },
  source: {
    done: "is deleted, and will be copied from the source again. To keep records that the source lacks, run `meridian storage undelete` with --as before the topic's grace period ends",
    planned: "would be deleted, and copied from the source again"
  }
}

type ConfirmFlags = Selection & DiscardFlags & { readonly owner: keyof typeof CONFIRMED }

export const confirmOwner = clusterCommand(MirrorCommand, function* (send, flags: ConfirmFlags) {
  const { name, owner, withoutSource, dryRun = false } = flags
  const request = { name, owner, topics: patternsOf(flags), isWithoutSource: withoutSource }
  const topics = yield* send(dryRun ? "confirm-owner-preview" : "confirm-owner", request)
  const lines = topics.map((topic) => `topic ${topic} ${CONFIRMED[owner][dryRun ? "planned" : "done"]}`)
  const text = linesText(lines) || "the owner of all selected topics is already known\n"
  return yield* report({ owner, topics, isDryRun: dryRun }, () => text + dryRunNote(dryRun))
})

/** Lists the selected mirror topics, and fails if one of them is in a snapshot. */
const deletableTopics = (send: Send, name: string, topics: ReadonlyArray<string>) =>
  send("topics", { name, topics, isForDeletion: true })

/** Returns the names of the deleted topics. */
const deleteCopies = Effect.fnUntraced(function* (
  send: Send,
  name: string,
  patterns: ReadonlyArray<string>,
  { withoutSource, dryRun }: Required<DiscardFlags>
) {
  const topics = yield* deletableTopics(send, name, patterns)
  for (const some of chunksOf(topics, programLimits.mirrorTopicIdsPerRequest)) {
    const topicIds = some.map(({ topicId }) => topicId)
    if (!dryRun) yield* send("restart", { name, topicIds, isWithoutSource: withoutSource })
    yield* print(linesText(some.map((topic) => `mirror topic ${topic.name} ${dryRun ? "would be" : "is"} deleted`)))
  }
  return topics.map((topic) => topic.name)
})
