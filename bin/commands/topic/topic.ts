/**
 * `meridian topic create`, `describe` and `release`. The first two set and read configs with Kafka's admin API, so the usual checks and
 * permissions apply.
 */
import { Effect } from "effect"
import { INLINE_CONFIG, isInline, parsePlacement, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { restrictionsText } from "#core/model/restrictions.ts"
import { TopicCommand, type TopicDescription, type VacantName } from "./requests.ts"
import { invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, clusterCommand } from "../shared/cluster-client.ts"
import { adminCommand, withAdmin } from "../shared/admin-client.ts"
import { parseChanges } from "../shared/changes.ts"
import { type Lines, linesText, report, tableOr, textTable } from "../shared/output.ts"
import { createWithPlacement, readConfigs } from "./create-with-placement.ts"
import type { CreateFlags } from "./flags.ts"
import { type TopicConfig } from "#core/client/admin/topic-configs.ts"
import { bytesText, isoSeconds, plural } from "#core/model/text/formatting.ts"

type Named = ClusterFlags & { readonly name: string }

const CLUSTER_DEFAULT = -1

/** The command succeeds for an existing topic that has everything that the flags ask for. */
export const create = adminCommand(function* (cluster, flags: CreateFlags) {
  const { name, partitions = CLUSTER_DEFAULT } = flags
  const wanted = yield* configsOf(flags)
  const topic = { name, partitions, configs: Object.fromEntries(wanted) }
  const { existed, placement, configs } = yield* createWithPlacement(cluster, topic)
  // A topic reports Meridian's own configs only if they are set.
  const actual = new Map([...configs, [PLACEMENT_CONFIG, placement]])
  const differences = [...wanted]
    .filter(([config, value]) => (existed || config === PLACEMENT_CONFIG) && actual.get(config) !== value)
    .map(([config]) => (actual.has(config) ? `${config}=${actual.get(config)}` : `no ${config}`))
  if (existed && partitions !== CLUSTER_DEFAULT) {
    const view = yield* cluster.viewAfter(0, name)
    // The count is 0 for a user who may not describe the topic.
    const count = view.topics.get(name)?.leaders.length ?? 0
    if (count > 0 && count !== partitions) differences.push(`${count} partitions`)
  }
  if (differences.length > 0) {
    const fix = "choose another name, or change the topic with `meridian topic alter`"
    return yield* invalid(`topic ${name} already exists with ${differences.join(", ")}: ${fix}`)
  }
  const outcome = `${existed ? "already exists" : "is created"} with the placement ${placement}`
  const result = { name, existed, placement, isInline: isInline(configs) }
  return yield* report(result, () => `topic ${name} ${outcome}${result.isInline ? " and inline writes" : ""}\n`)
})

/** Returns the configs that the flags set. */
const configsOf = Effect.fnUntraced(function* ({ placement, region, inline, topicConfigs }: CreateFlags) {
  if (region !== undefined && ![undefined, "local", `local:${region}`].includes(placement))
    return yield* invalid(`--region pins the topic, so it excludes --placement ${placement}: give only one of them`)
  const chosen = region === undefined ? placement?.trim() : `local:${region}`
  if (chosen !== undefined && parsePlacement(chosen) === undefined)
    return yield* invalid("--placement: must be quorum, async or local:REGION")
  const own = [
    ...(chosen === undefined ? [] : [`${PLACEMENT_CONFIG}=${chosen}`]),
    ...(inline ? [`${INLINE_CONFIG}=true`] : [])
  ]
  return (yield* parseChanges([...own, ...topicConfigs])) as ReadonlyMap<string, string>
})

export const describe = clusterCommand(TopicCommand, function* (send, flags: Named & { readonly allConfigs: boolean }) {
  const { name, allConfigs } = flags
  const topic = yield* send("describe", { name })
  const all = yield* withAdmin(flags, (cluster) => readConfigs(cluster, name))
  const configs = all.filter(({ from }) => allConfigs || from === "topic")
  return yield* report({ ...topic, configs }, () => descriptionText(topic, configs))
})

export const release = clusterCommand(TopicCommand, function* (send, flags: Named & { readonly dryRun: boolean }) {
  const { name: pattern, dryRun: isDryRun } = flags
  const names: Array<VacantName> = []
  let remaining: number
  do {
    const page = yield* send("release", { pattern, isDryRun })
    names.push(...page.names)
    remaining = page.matched - page.names.length
  } while (remaining > 0 && !isDryRun)
  const total = names.length + remaining
  const rows = names.map(({ name, restrictions }) => [name, restrictionsText(new Map(Object.entries(restrictions)))])
  const summary = `${isDryRun ? "would release" : "released"} ${plural(total, "name")}`
  const none = "no matching name can be released. A name that a topic has, or that a mirror reserves, does not count"
  const text = total === 0 ? linesText([none]) : linesText(textTable(["name", "restrictions"], rows), [summary])
  return yield* report({ isDryRun, total, names }, () => text)
})

export const descriptionText = (topic: TopicDescription, configs: ReadonlyArray<TopicConfig>): string => {
  const facts = [
    ["id", topic.topicId],
    ["partitions", String(topic.partitions)],
    ["size", bytesText(topic.bytes)],
    ["placement", topic.placement],
    ["inline writes", topic.isInline ? "on" : topic.isAutoInline === true ? "automatic" : "off"],
    ["state", topic.state === "available" ? topic.state : `${topic.state ?? "not known yet"}: see \`meridian status\``],
    ...locationRows(topic)
  ]
  const rows = configs.map(({ name, value, from }) => [name, value ?? "", from])
  return linesText(
    textTable(["topic", topic.name], facts),
    tableOr("the topic has no configs of its own", ["config", "value", "from"], rows)
  )
}

const locationRows = ({ bucketSet, move }: TopicDescription): ReadonlyArray<Lines> => {
  const inPlace = ["records", `in the bucket set ${bucketSet}`]
  if (move === null) return [inPlace]
  const { phase, fromSets, startedAtMs, remainingBytes, totalBytes } = move
  const from = fromSets.join(", ")
  if (phase === "cleaning") return [inPlace, ["old copies", `in ${from}, until garbage collection deletes them`]]
  const copied = `${bytesText(totalBytes - remainingBytes)} of ${bytesText(totalBytes)} copied`
  return [
    ["records", `${bytesText(remainingBytes)} only in the bucket set ${from}, and the rest in ${bucketSet}`],
    ["move", `${copied} since ${isoSeconds(startedAtMs)}`]
  ]
}
