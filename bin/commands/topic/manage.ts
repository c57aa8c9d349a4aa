/** `meridian topic list`, `alter` and `delete`. */
import { Array as Arrays, Effect } from "effect"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { deleteTopics, listTopics, requestPartitions } from "#core/client/admin/topics.ts"
import { type Cluster, ClusterError } from "#core/client/cluster.ts"
import { checkOutcome } from "#core/client/leaders.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { durationText, plural } from "#core/model/text/formatting.ts"
import { isGlob, matchesGlob } from "#core/model/text/glob.ts"
import { PLACEMENT_CONFIG, placementOf, placementText } from "#core/model/topic-placement.ts"
import { programLimits } from "../../limits.ts"
import { invalid } from "../../process/command-failed.ts"
import { adminCommand, explainFailure, timeoutMs } from "../shared/admin-client.ts"
import {
  type Change,
  changeConfigs,
  type Confirmation,
  parseChanges,
  reportChange,
  reportValues,
  requireConfirmation
} from "../shared/changes.ts"
import { type ClusterFlags } from "../shared/cluster-target.ts"
import { linesText, report, tableOr, textTable } from "../shared/output.ts"
import { findPlaces, placesOf, readExtents } from "../shared/partitions.ts"
import type { AlterFlags } from "./flags.ts"

type Selection = ClusterFlags & { readonly patterns: ReadonlyArray<string> }

const findTopics = (cluster: Cluster, patterns: ReadonlyArray<string>) =>
  Effect.map(listTopics(cluster, timeoutMs), (all) =>
    all
      .filter(({ name }) => patterns.some((pattern) => matchesGlob(pattern, name)))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  )

export const list = adminCommand(function* (cluster, { patterns }: Selection) {
  const found = yield* findTopics(cluster, patterns.length === 0 ? ["*"] : patterns)
  const [names, keys] = [found.map(({ name }) => name), [PLACEMENT_CONFIG, "cleanup.policy", "retention.ms"]]
  const configs = yield* topicConfigs(cluster, names, timeoutMs, keys)
  const topics = found.map((topic) => {
    const own = configs.get(topic.name)
    if (own === undefined || own instanceof ClusterError)
      return { ...topic, placement: null, cleanupPolicy: null, retentionMs: null }
    const values = new Map(own.map(({ name, value }) => [name, value ?? ""]))
    const [cleanupPolicy, retentionMs] = [values.get("cleanup.policy")!, Number(values.get("retention.ms"))]
    return { ...topic, placement: placementText(placementOf(values)), cleanupPolicy, retentionMs }
  })
  const rows = topics.map(({ name, partitions, placement, cleanupPolicy, retentionMs }) => {
    if (placement === null) return [name, partitions, "unknown", "unknown", "unknown"]
    const retention = retentionMs < 0 || !cleanupPolicy.includes("delete") ? "unlimited" : durationText(retentionMs)
    return [name, partitions, placement, cleanupPolicy, retention]
  })
  const table = tableOr("no topics", ["topic", "partitions", "placement", "cleanup", "retention"], rows)
  const failure = configs.values().find((each) => each instanceof ClusterError)
  return yield* report(topics, () => linesText(table, failure === undefined ? [] : [explainFailure(failure).message]))
})

/** The partitions are validated first and added last, so that a refusal of either part changes nothing. */
export const alter = adminCommand(function* (cluster, flags: AlterFlags) {
  const { name, partitions: count, dryRun } = flags
  const values = yield* parseChanges(flags.topicConfigs, flags.removedConfigs)
  if (values.size === 0 && count === undefined)
    return yield* invalid("give --partitions, --topic-config or --remove-config")
  const before = (yield* findPlaces(cluster, name)).length
  const addPartitions = Effect.fnUntraced(function* (validateOnly: boolean) {
    if (count === undefined || count === before) return
    const [result] = yield* requestPartitions(cluster, [{ name, count }], { timeoutMs, validateOnly })
    yield* checkOutcome(result, `CreatePartitions ${name}`)
  })
  yield* addPartitions(true)
  const changes: Array<Change> =
    values.size === 0 ? [] : yield* changeConfigs(cluster, { type: "topic", name }, values, dryRun)
  if (!dryRun) yield* addPartitions(false)
  if (count !== undefined) changes.push({ name: "partitions", before, after: count })
  return yield* reportValues(`topic ${name}`, changes, dryRun)
})

export const remove = adminCommand(function* (cluster, flags: Selection & Confirmation) {
  const { patterns, dryRun: isDryRun } = flags
  const found = yield* findTopics(cluster, patterns)
  const unmatched = patterns.find((pattern) => !found.some(({ name }) => matchesGlob(pattern, name)))
  if (unmatched !== undefined) {
    if (!isGlob(unmatched)) yield* findPlaces(cluster, unmatched)
    return yield* invalid(`no topic that can be deleted matches ${unmatched}: see \`meridian topic list\``)
  }
  const places = found.flatMap(({ name, partitions }) => placesOf(name, partitions))
  // A topic can be deleted while its partitions are unavailable.
  const extents = Map.groupBy(yield* Effect.orElseSucceed(readExtents(cluster, places), () => []), ({ topic }) => topic)
  const topics = found.map((topic) => {
    // The count includes transaction markers and the gaps that compaction has left.
    const own = extents.get(topic.name)
    return { ...topic, records: own ? sumOf(own, ({ start, end }) => end - start) : null, error: null as string | null }
  })
  const tableWith = (lastColumn: string) =>
    textTable(
      ["topic", "partitions", "records", lastColumn],
      topics.map(({ name, partitions, records, error }) => [name, partitions, records ?? "unknown", error ?? ""])
    )
  if (patterns.some(isGlob)) {
    const refusal = `nothing was deleted: add --confirm to delete ${plural(topics.length, "topic")} by a pattern`
    yield* requireConfirmation(flags, tableWith(""), refusal)
  }
  for (const some of Arrays.chunksOf(isDryRun ? [] : topics, programLimits.topicsDeletedAtOnce)) {
    const names = some.map(({ name }) => name)
    const refusals = yield* deleteTopics(cluster, names, timeoutMs)
    for (const topic of some)
      if (refusals.has(topic.name)) topic.error = explainFailure(refusals.get(topic.name)!).message
  }
  const count = topics.filter(({ error }) => error === null).length
  const undo = count > 0 ? "; `meridian storage undelete` restores a topic during its grace period" : ""
  const summary = `${isDryRun ? "would delete" : "deleted"} ${plural(count, "topic")}${undo}`
  const problem = count === topics.length ? undefined : `could not delete ${plural(topics.length - count, "topic")}`
  return yield* reportChange({ isDryRun, topics }, tableWith(problem === undefined ? "" : "error"), summary, problem)
})
