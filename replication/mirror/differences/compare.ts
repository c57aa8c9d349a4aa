/**
 * Reads the configs, quotas, ACLs and features of a mirror's source, and lists those that the mirror does not carry over.
 *
 * Invariant: nothing that the source hides is taken for equal. A request that it responds to with a permanent error
 * yields a difference of the kind `not-compared`, and any other error fails the comparison, unless
 * `not-compared/brokers` is accepted.
 *
 * The comparison needs no agent, so the command can run it before a cluster exists.
 */
import { Effect } from "effect"
import { auditConfigs } from "#core/agent/topics/alter-configs.ts"
import { describeAcls } from "#core/client/admin/acls.ts"
import { describeBrokers, describeFeatures } from "#core/client/admin/broker-configs.ts"
import { fetchConfigs } from "#core/client/admin/configs.ts"
import { fetchGroupOffsets, type ListedGroup, listGroups } from "#core/client/admin/groups.ts"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import { type QuotaEntity } from "#core/config/client-quota.ts"
import { alterCommand, ON_ALL_BROKERS } from "#core/config/setting-sources.ts"
import { type Settings } from "#core/config/settings.ts"
import { topicConfigByName } from "#core/config/topic-config.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { decodeAcl } from "#core/security/rules/acl-codes.ts"
import { shellWord } from "#core/model/text/shell-words.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { sourceNameOf } from "../mirrored-topic.ts"
import { changeConfigsWhile, isRunning } from "../precondition.ts"
import { isRefusal } from "../shares/group-round.ts"
import { readSourceConfigs } from "../source/source-cluster.ts"
import { carriedGroupConfigs, carriedTopicConfigs, type NotCarried } from "../sync/carried-configs.ts"
import {
  addedQuotasOf,
  carriedQuotas,
  quotaEntityText,
  type QuotaNotCarried,
  readSourceQuotas
} from "../sync/mirror-quotas.ts"
import { compareAcls } from "./compare-acls.ts"
import { adoptedConfigs, compareBroker, compareFeatures } from "./compare-brokers.ts"
import { type Difference } from "./difference-document.ts"
import { differencesOf, type Occurrence, valueText } from "./difference.ts"

export interface Compared {
  readonly document: MirrorDocument
  readonly source: Cluster
  /** Maps the names of the selected topics at the source to their names in this cluster. */
  readonly topics: ReadonlyMap<string, string>
  readonly settings: Settings
  /** Without it, the source is compared with a new cluster. */
  readonly state?: LogState
  /** Stores the cluster-wide configs that this cluster takes from the source. A dry run omits it. */
  readonly adopt?: (configs: ReadonlyMap<string, string>) => Effect.Effect<unknown>
}

type Occurrences = Effect.Effect<ReadonlyArray<Occurrence>, ClusterError>

export const compareClusters = (compared: Compared): Effect.Effect<ReadonlyArray<Difference>, ClusterError> => {
  const parts = [ofBrokers, ofFeatures, ofTopics, ofGroups, ofQuotas, ofAcls].map((part) => part(compared))
  const comparing = Effect.all(parts, { concurrency: "unbounded" })
  return Effect.map(comparing, (found) => differencesOf(found.flat(), compared.document.accept))
}

/** Compares the clusters for some of a mirror's topics. */
export const compareMirror = (mirror: OpenMirror, topics: ReadonlyArray<TopicState>, { isDryRun = false } = {}) => {
  const { document, source, settings, log } = mirror
  const names = new Map(topics.map((topic) => [sourceNameOf(topic), topic.name]))
  const adopt: Compared["adopt"] = (configs) =>
    changeConfigsWhile(
      log,
      isRunning(document),
      ALL_BROKERS,
      (current) => new Map([...configs, ...current]),
      (before, after) => auditConfigs({ principal: `Mirror:${document.name}` }, ALL_BROKERS, before, after)
    )
  return compareClusters({ document, source, settings, state: log.state, topics: names, ...(!isDryRun && { adopt }) })
}

const clusterConfigsOf = ({ state }: Compared): ReadonlyMap<string, string> =>
  state?.configsOf(ALL_BROKERS) ?? new Map()

interface Unread extends Pick<Occurrence, "subject" | "affected" | "topics"> {
  /** What the request needs at the source. */
  readonly permission: string
  /** What the operator should do if no permission helps. */
  readonly precaution?: string
}

/** `error` is undefined if the source does not support the request. */
const notCompared = ({ permission, precaution, ...unread }: Unread, error?: ClusterError): Occurrence => {
  const isLacking = error === undefined || isUnsupported(error)
  const why = isLacking ? "the source does not support the request that describes them" : failureText(error)
  const fix = !isLacking && isRefusal(error) ? `grant the mirror's user ${permission} at the source` : precaution
  return { ...unread, kind: "not-compared", description: `the ${unread.subject} are not compared: ${why}`, fix }
}

/** Unlike `isRefusal`, this includes UNKNOWN_SERVER_ERROR, because a source may always respond with it. */
const isRefused = ({ reason }: ClusterError): boolean => reason === "Refused"

const orNotCompared = (unread: Unread, comparing: Occurrences, isCaught = isRefused): Occurrences =>
  Effect.catchIf(comparing, isCaught, (error) => Effect.succeed([notCompared(unread, error)]))

const ON_CLUSTER = { affected: "all clients", permission: "DescribeConfigs on the cluster" }

const ON_TOPICS = {
  permission: "DescribeConfigs on the topics",
  precaution:
    "set the source's retention.ms, retention.bytes and cleanup.policy under `settings` in the mirror file before you accept this, or this cluster's defaults can delete records after the promotion"
}

const ofBrokers = (compared: Compared): Occurrences => {
  const here = { settings: compared.settings, cluster: clusterConfigsOf(compared), topics: compared.state?.topics() }
  return orNotCompared(
    { subject: "brokers", ...ON_CLUSTER },
    Effect.gen(function* () {
      const brokers = yield* describeBrokers(compared.source, mirrorLimits.mirrorQueryMs)
      const adopted = adoptedConfigs(brokers, here)
      if (adopted.size > 0 && compared.adopt !== undefined) yield* compared.adopt(adopted)
      const cluster = new Map([...(compared.adopt === undefined ? adopted : []), ...clusterConfigsOf(compared)])
      return brokers.flatMap((configs) => compareBroker(configs, { ...here, cluster }))
    }),
    // The mirror may not need a broker that it cannot reach.
    compared.document.accept?.includes("not-compared/brokers") === true ? () => true : isRefused
  )
}

const ofFeatures = ({ source }: Compared): Occurrences =>
  Effect.map(describeFeatures(source, mirrorLimits.mirrorQueryMs), compareFeatures)

const notCarriedText = ({ name, value, reason }: NotCarried): string =>
  `${truncate(name)}${value === null ? "" : `=${valueText(value)}`} is not copied: ${reason}`

/** A config that the document sets is the operator's decision. `followSettings` does not hide an unknown one. */
const ofTopics = Effect.fnUntraced(function* (compared: Compared) {
  const { document, source, topics } = compared
  const described = yield* readSourceConfigs(source, [...topics.keys()])
  return [...topics].flatMap(([sourceTopic, topic]): ReadonlyArray<Occurrence> => {
    const [configs, where] = [described?.get(sourceTopic), { affected: `topic ${topic}`, topics: [topic] }]
    if (configs === undefined || "_tag" in configs)
      return [notCompared({ subject: "topics", ...ON_TOPICS, ...where }, configs)]
    return carriedTopicConfigs(configs, clusterConfigsOf(compared))
      .notCarried.filter(({ name }) => document.settings?.[name] === undefined)
      .map((left) => ({
        kind: "topic",
        subject: left.name,
        description: notCarriedText(left),
        fix: topicConfigByName.has(left.name) ? `set ${left.name} under \`settings\` in the mirror file` : undefined,
        ...where
      }))
  })
})

/** The protocols whose groups have no configs. Brokers before Kafka 3.8 report no protocol. */
const CLASSIC = new Set(["", "classic"])

const ofGroups = (compared: Compared): Occurrences =>
  orNotCompared(
    { subject: "groups", affected: "all groups", permission: "Describe on the groups" },
    Effect.gen(function* () {
      const { document, source, topics } = compared
      if (document.groups?.include?.length === 0) return []
      const listed = yield* listGroups(source, mirrorLimits.mirrorQueryMs)
      const groups = listed.filter(({ groupId, type }) => !CLASSIC.has(type) && isIncluded(document.groups, groupId))
      const committing = groups.filter(({ type }) => type !== "share")
      const offsets = yield* fetchGroupOffsets(source, committing, { topics: new Set(topics.keys()) })
      const found = yield* Effect.forEach(
        groups,
        (group) => {
          // A share group has no trace of a topic until it has acknowledged a record, so it concerns all topics.
          const own = offsets.get(group.groupId)
          if (own === undefined || "_tag" in own) return ofGroup(compared, group, undefined)
          const read = [...new Set(own.flatMap(({ topic }) => topics.get(topic) ?? []))]
          return read.length === 0 ? Effect.succeed([]) : ofGroup(compared, group, read)
        },
        { concurrency: mirrorLimits.mirrorCommandsAtOnce }
      )
      return found.flat()
    })
  )

const ofGroup = (compared: Compared, { groupId, type }: ListedGroup, topics: Occurrence["topics"]): Occurrences => {
  const where = { affected: `group ${truncate(groupId)}`, topics }
  if (type !== "consumer" && type !== "share") {
    const description = `this cluster does not support ${truncate(type)} groups`
    const fix = "set group.protocol=classic in the application, whose offsets are copied"
    return Effect.succeed([{ kind: "group", subject: `protocol.${type}`, description, fix, ...where }])
  }
  const own = compared.state?.configsOf({ type: "group", name: groupId }) ?? new Map<string, string>()
  const facts = { isShareGroup: type === "share", own, cluster: clusterConfigsOf(compared) }
  const entities = { brokers: ON_ALL_BROKERS, group: `dynamic-config set --group=${shellWord(groupId)}` }
  return orNotCompared(
    { subject: "groups", permission: "DescribeConfigs on the groups", ...where },
    Effect.map(fetchConfigs(compared.source, { type: "group", name: groupId }, mirrorLimits.mirrorQueryMs), (configs) =>
      carriedGroupConfigs(configs, facts).notCarried.map(({ fix, ...left }) => ({
        kind: "group",
        subject: left.name,
        description: notCarriedText(left),
        fix: fix && alterCommand(entities[fix.on], fix.name, fix.value),
        ...where
      }))
    )
  )
}

const entityFlags = (entity: QuotaEntity): string =>
  Array.from(entity, ([type, id]) => (id === null ? `--default ${type}` : `--${type}=${shellWord(id)}`)).join(" ")

const ofQuotas = ({ document, source, state }: Compared): Occurrences =>
  orNotCompared(
    { subject: "quotas", ...ON_CLUSTER },
    Effect.map(readSourceQuotas(source), (all) => [
      ...addedQuotasOf(document, all, state).map(({ entity, key }): Occurrence => ({
        kind: "quota",
        subject: `added.${key}`,
        description: `this cluster has a quota ${key} that the source lacks`,
        affected: truncate(quotaEntityText(entity)),
        fix: `meridian quotas remove ${entityFlags(entity)} ${key}`
      })),
      ...carriedQuotas(document, all, state).notCarried.map((left) => uncopiedQuotaOf(document, left))
    ])
  )

const uncopiedQuotaOf = ({ quotas }: MirrorDocument, left: QuotaNotCarried): Occurrence => {
  const { entity, name, value, reason, isEnforceable } = left
  const fix = quotas
    ? alterCommand(`quotas set ${entityFlags(entity)}`, name, value)
    : "add `quotas: {}` to the mirror file"
  const description = `the quota ${truncate(name)} is not copied: ${reason}`
  const affected = truncate(quotaEntityText(entity))
  return { kind: "quota", subject: name, description, affected, fix: isEnforceable ? fix : undefined }
}

const ofAcls = (compared: Compared): Occurrences =>
  compared.document.acls === undefined
    ? Effect.succeed([])
    : orNotCompared(
        { subject: "acls", affected: "all clients", permission: "Describe on the cluster" },
        Effect.map(describeAcls(compared.source, mirrorLimits.mirrorQueryMs), (coded) =>
          compareAcls(
            coded.map(decodeAcl).filter((acl) => typeof acl !== "string"),
            compared
          )
        )
      )
