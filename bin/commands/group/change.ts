/** `meridian group reset` and `delete`. Both list the offsets that they replace, so that another reset can restore them. */
import { Effect } from "effect"
import { commitOffsets } from "#core/client/admin/commit-offsets.ts"
import { deleteGroup } from "#core/client/admin/delete-group.ts"
import { type GroupMember } from "#core/client/admin/group-members.ts"
import { type PartitionOffset, type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { alterStartOffsets } from "#core/client/admin/share-offsets.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { firstItemsText, plural } from "#core/model/text/formatting.ts"
import { isGlob, matchesGlob } from "#core/model/text/glob.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { clientText } from "#reports/status/lag.ts"
import { invalid } from "../../process/command-failed.ts"
import { adminCommand, timeoutMs } from "../shared/admin-client.ts"
import { reportChange } from "../shared/changes.ts"
import { type ClusterFlags } from "../shared/cluster-target.ts"
import { printable, tableOr, textTable } from "../shared/output.ts"
import { byPlace, findPlaces, placeText, readExtents, readOffsets, requireOffsetIn } from "../shared/partitions.ts"
import type { ResetFlags } from "./flags.ts"
import { groupCommandLimits } from "./limits.ts"
import { missingText, type ReadGroup, readGroup, subscribedTopicsOf } from "./reading.ts"
import { clientOf } from "./survey.ts"

export const reset = adminCommand(function* (cluster, flags: ResetFlags) {
  const { toEarliest, toLatest, toOffset, toTimeMs, shiftBy, name, create, dryRun: isDryRun } = flags
  const targets = [toEarliest, toLatest, toOffset, toTimeMs, shiftBy]
  if (targets.filter((given) => given !== undefined && given !== false).length !== 1)
    return yield* invalid("give exactly one of --to-earliest, --to-latest, --to-offset, --to-time and --shift-by")
  const group = yield* readGroup(cluster, name)
  if (group === undefined && create === undefined)
    return yield* invalid(
      `${missingText(name)}. To set the offsets of a new group, add --create consumer or --create share`
    )
  if (group !== undefined) yield* requireIdle(group, group.members)
  const isShare = (group?.type ?? create) === "share"
  if (create !== undefined && isShare !== (create === "share"))
    return yield* invalid(`group ${name} already exists, and is not a ${create} group`)
  const current = group?.offsets ?? []
  const changes = yield* planReset(cluster, flags, current, yield* selectPartitions(cluster, flags, current))
  const errors = isDryRun ? [] : yield* storeOffsets(cluster, name, isShare, changes)
  const partitions = changes.map((change, index) => ({ ...change, error: errors[index] }))
  const rows = partitions.map(({ topic, partition, previousOffset, offset, skipped, error }) => {
    return [topic, partition, previousOffset ?? "none", offset, error ? `not changed: ${error}` : effectText(skipped)]
  })
  const failures = errors.filter((error) => error !== undefined).length
  return yield* reportChange(
    { name, isDryRun, partitions },
    textTable(["topic", "partition", "from", "to", "effect"], rows),
    `${isDryRun ? "would reset" : "reset"} ${plural(rows.length - failures, "partition")} of group ${name}`,
    failures === 0 ? undefined : `${plural(failures, "partition")} could not be reset`
  )
})

const effectText = (skipped: number): string =>
  skipped === 0 ? "-" : `${skipped > 0 ? "skips" : "repeats"} ${plural(Math.abs(skipped), "offset")}`

/** Refuses a group that cannot be read, or that has members which prevent the change. */
const requireIdle = ({ groupId, problem }: ReadGroup, members: ReadonlyArray<GroupMember>) => {
  if (problem !== undefined) return invalid(`cannot describe group ${groupId}: ${problem}`)
  if (members.length === 0) return Effect.void
  const names = members.slice(0, groupCommandLimits.membersNamed).map((member) => clientText(clientOf(member)))
  const fix =
    "Stop them first. A consumer that is killed remains a member until its session times out, usually after 45 s"
  const who = firstItemsText(names, members.length)
  return invalid(printable(`group ${groupId} has ${plural(members.length, "member")}: ${who}. ${fix}`))
}

/** A pattern selects among the topics in which the group has offsets. A name may be that of any topic. */
const selectPartitions = Effect.fnUntraced(function* (
  cluster: Cluster,
  { topics: patterns, partition }: ResetFlags,
  current: ReadonlyArray<PartitionOffset>
) {
  const topics = new Set<string>()
  for (const pattern of patterns) {
    const matched = isGlob(pattern) ? yield* offsetsMatching(current, pattern) : [{ topic: pattern }]
    for (const { topic } of matched) topics.add(topic)
  }
  cluster.follow(topics)
  const chosen = partition === undefined ? [] : [partition]
  return (yield* Effect.forEach(topics, (topic) => findPlaces(cluster, topic, chosen))).flat()
})

const offsetsMatching = (offsets: ReadonlyArray<PartitionOffset>, pattern: string) => {
  const matched = offsets.filter(({ topic }) => matchesGlob(pattern, topic))
  return matched.length > 0
    ? Effect.succeed(matched)
    : invalid(`--topic ${pattern}: the group has no offsets in such a topic`)
}

/** A shift or a time stops at the ends of a partition. */
const planReset = Effect.fnUntraced(function* (
  cluster: Cluster,
  { toEarliest, toOffset, toTimeMs, shiftBy }: ResetFlags,
  current: ReadonlyArray<PartitionOffset>,
  places: ReadonlyArray<PartitionPlace>
) {
  const extents = yield* readExtents(cluster, places)
  const [atTime, previous] = [yield* readOffsets(cluster, places, toTimeMs), byPlace(current)]
  for (const extent of extents) {
    const key = placeText(extent)
    yield* requireOffsetIn(extent, "--to-offset", toOffset)
    if (shiftBy !== undefined && !previous.has(key))
      return yield* invalid(
        `--shift-by: the group has no offset in ${key}: use --to-offset, or select another --partition`
      )
  }
  return extents.map(({ start, end, ...place }) => {
    const [previousOffset = null, atOrAfter] = [previous.get(placeText(place)), atTime.get(placeText(place))]
    const clamped = (offset: number): number => Math.min(Math.max(offset, start), end)
    const from = clamped(previousOffset ?? start)
    const offset =
      shiftBy === undefined ? (toOffset ?? atOrAfter ?? (toEarliest ? start : end)) : clamped(from + shiftBy)
    return { ...place, previousOffset, offset, skipped: offset - from }
  })
})

/** Returns the error of each offset that was not stored. */
const storeOffsets = Effect.fnUntraced(function* (
  cluster: Cluster,
  groupId: string,
  isShare: boolean,
  changes: ReadonlyArray<PartitionOffset>
) {
  const joined = "a member has joined the group"
  if (isShare) {
    const outcome = yield* alterStartOffsets(cluster, { groupId, timeoutMs }, changes)
    return changes.map(() => (outcome === "stored" ? undefined : joined))
  }
  const offsets = changes.map((each) => ({ ...each, metadata: "" }))
  const codes = yield* commitOffsets(cluster, { groupId, timeoutMs, offsets })
  return codes.map((code) =>
    code === errorCodes.NONE ? undefined : code === errorCodes.UNKNOWN_MEMBER_ID ? joined : errorName(code)
  )
})

type DeleteFlags = ClusterFlags & Pick<ResetFlags, "name" | "topics" | "dryRun">

export const remove = adminCommand(function* (cluster, { name, topics, dryRun: isDryRun }: DeleteFlags) {
  const group = yield* readGroup(cluster, name)
  if (group === undefined) return yield* invalid(missingText(name))
  const isWhole = topics.length === 0
  const matched = yield* Effect.forEach(topics, (pattern) => offsetsMatching(group.offsets, pattern))
  const selected = isWhole ? group.offsets : [...new Set(matched.flat())]
  // A consumer group with members may lose the offsets of the topics that it no longer consumes.
  const subscribed = subscribedTopicsOf(group)
  const isInUse = isWhole || group.type === "share" || selected.some(({ topic }) => subscribed.has(topic))
  yield* requireIdle(group, isInUse ? group.members : [])
  if (!isDryRun) yield* deleteGroup(cluster, group, isWhole ? undefined : selected, timeoutMs)
  const offsets = selected.map(({ topic, partition, offset }) => ({ topic, partition, offset }))
  const rows = offsets.map(({ topic, partition, offset }) => [topic, partition, offset])
  const count = plural(rows.length, "offset")
  const summary = `${isDryRun ? "would delete" : "deleted"} ${isWhole ? `group ${name} and its ${count}` : `${count} of group ${name}`}`
  const table = tableOr(undefined, ["topic", "partition", "offset"], rows)
  return yield* reportChange({ name, isDryRun, offsets }, table, summary)
})
