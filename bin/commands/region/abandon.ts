/**
 * `meridian region abandon`: gives up the records that were lost with a region, and lists their offsets. Any production
 * agent can execute it (replication/buckets/abandon-command.ts).
 */
import { Effect } from "effect"
import { type AbandonResponse, RegionCommand, type ReportedLoss } from "#replication/buckets/region-requests.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { isoSeconds, plural } from "#core/model/text/formatting.ts"
import { invalid } from "../../process/command-failed.ts"
import { connectCommand } from "../shared/cluster-client.ts"
import { type Lines, linesText, listed, quietly, report, textTable } from "../shared/output.ts"
import type { AbandonFlags } from "./flags.ts"

export const run = Effect.fnUntraced(function* (flags: AbandonFlags) {
  const { region, dryRun, accept } = flags
  if (dryRun && accept) return yield* invalid("--dry-run and --accept exclude each other: use one of them")
  const send = yield* connectCommand(flags, RegionCommand)
  const response = yield* send(accept ? "abandon" : "abandon-preview", { region })
  return yield* report(response, abandonText, !dryRun && response.losses.some(isPending) ? NOT_ACCEPTED : undefined)
}, quietly)

const NOT_ACCEPTED = "nothing was changed. To give up these offsets for good, run the command again with --accept"

/** Returns whether the loss was found by a dry run, and has not been given up yet. */
const isPending = ({ abandonedAtMs }: ReportedLoss): boolean => abandonedAtMs === null

export const abandonText = ({
  region,
  losses,
  keptSegments,
  pinnedTopics,
  pinnedMirrorTopics = [],
  mirrors = [],
  restored = [],
  unusableOldCopies = [],
  unverifiedOldCopies = [],
  deletedTopics = [],
  isResponding = false
}: AbandonResponse): string =>
  linesText(
    restored.map(({ name, offsetCount }) => `${plural(offsetCount, "offset")} of ${name} ${restoredText(losses)}`),
    listed(
      "to restore these deleted topics from old copies, first run `meridian storage undelete`",
      deletedTopics.map(({ name, topicId }) => `${name} (id ${topicId})`)
    ),
    ...losses.map((loss) => lossLines(region, loss)),
    losses.length === 0 ? [`no offsets were lost with ${region}`] : [],
    keptSegments === 0
      ? []
      : [`a bucket still has ${plural(keptSegments, "segment")} of async topics, which repair copies`],
    listed("other regions may have old copies of these topics, which this command cannot use", unusableOldCopies),
    listed(
      "some old copies of these topics were not verified, and the damaged ones would be given up too",
      unverifiedOldCopies
    ),
    losses.length === 0 ? [] : consequences(region, losses.some(isPending)),
    ...mirrors.map(({ name, topics }) =>
      listed(
        `the source of mirror ${name} may still have the lost records of these topics, so keep it. After the abandonment, \`meridian mirror status ${name}\` shows how to recover them`,
        topics
      )
    ),
    ...(isResponding ? [] : nextSteps(region, pinnedTopics, pinnedMirrorTopics))
  )

const restoredText = (losses: ReadonlyArray<ReportedLoss>): string =>
  `${losses.some(isPending) ? "would be " : ""}restored from old copies`

const nextSteps = (region: string, pinnedTopics: Lines, mirrorTopics: Lines): ReadonlyArray<Lines> => [
  listed(
    `to use the topics that are pinned to ${region} again, change their ${PLACEMENT_CONFIG}`,
    pinnedTopics.filter((name) => !mirrorTopics.includes(name))
  ),
  listed(
    `to use the mirror topics that are pinned to ${region} again, set ${PLACEMENT_CONFIG} under \`settings\` in the mirror file, and apply it`,
    mirrorTopics
  ),
  [`to remove ${region} from the cluster, run \`meridian region evacuate ${region}\``]
]

/** Another topic may have the name of a deleted one. */
const labelOf = ({ name, topicId, isDeleted = false }: ReportedLoss["topics"][number]): string =>
  isDeleted ? `${name} (deleted, id ${topicId})` : name

const lossLines = (region: string, { abandonedAtMs, isExact, topics }: ReportedLoss): Lines => {
  const ranges = topics.flatMap((topic) => topic.ranges.map((range) => ({ name: labelOf(topic), ...range })))
  const total = ranges.reduce((sum, { offsetCount }) => sum + offsetCount, 0)
  const offsets = plural(total, "offset")
  const heading =
    abandonedAtMs === null
      ? `abandoning ${region} would give up ${offsets}`
      : `abandoning ${region} gave up ${offsets} at ${isoSeconds(abandonedAtMs)}`
  if (ranges.length === 0) return [heading]
  const rows = ranges.map(({ name, partition, firstOffset, lastOffset, offsetCount }) =>
    [name, partition, firstOffset, lastOffset, offsetCount].map(String)
  )
  const isSparse = ranges.some(({ firstOffset, lastOffset, offsetCount }) => offsetCount <= lastOffset - firstOffset)
  const others = isExact ? "transaction markers" : "intact: there were too many ranges to list each of them"
  return [
    `${heading}:`,
    ...textTable(["topic", "partition", "first offset", "last offset", "lost offsets"], rows),
    ...(isSparse ? [`the other offsets within these ranges are ${others}`] : [])
  ]
}

const consequences = (region: string, isDryRun: boolean): Lines => [
  isDryRun ? "until then, consumers get a retriable error at these offsets" : "consumers now skip these offsets",
  // The index does not record which runs are transactional, so this warning cannot depend on the list.
  "a committed transaction with records at these offsets stays committed without them, and consumers read its other records",
  "an open transaction with records at these offsets can only abort",
  `offsets that were given up stay empty, even if ${region} returns with their records`
]
