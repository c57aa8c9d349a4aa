/** The configs of topics, brokers, groups and quotas [pure]. They are part of the base state. */
import { type DecideContext, type LogFeature, type Sent, type SharedState } from "../feature.ts"
import { isOutdatedRollback } from "../ownership/mirror-rules.ts"
import { isPromotionResource, promotionIn } from "../ownership/topic-ownership.ts"
import { conflictsWithEvacuation } from "../placement/placement-rules.ts"
import { noteUseOf } from "../placement/topic-moves.ts"
import { assignedTopicIdOf, isAssignmentResource } from "../topics/declared-replicas.ts"
import { configsBytesMax, EFFECT_BYTES_MAX, stringBytesMax } from "#core/log/format/checks.ts"
import { list, record, uuid } from "#core/log/format/field.ts"
import { type Configs, configsField, resourceField } from "#core/log/format/resource.ts"
import { areSameConfigs } from "#core/log/state/resource-configs.ts"
import { configBytesOf, NO_LIMITS } from "#core/log/state/state-size.ts"
import { configMapOf } from "#core/log/state/topic-log.ts"
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { isUuid } from "#core/model/uuid.ts"
import { type Configure, type Configured, type ConfigureResult, type ConfigureTopics } from "./format.ts"
import { verdict } from "#core/log/format/kinds.ts"

const change = { before: configsField, after: configsField }
const result = verdict("configured", "changed", "unknown", "full")

const assertConfigure = ({ resource, before, after }: Configure): void => {
  assert(resource.type !== "topic" || isUuid(resource.name), "a topic to configure must be named by its id")
  assertConfigs(before)
  assertConfigs(after)
}

const assertConfigs = (configs: Configs): void => {
  let bytes = 0
  for (const [index, [key, value]] of configs.entries()) {
    assert(index === 0 || key > configs[index - 1]![0], `configs must be sorted by key: ${key}`)
    bytes += Buffer.byteLength(key) + Buffer.byteLength(value)
  }
  assert(
    bytes <= limits.configBytesMax,
    `the configs of one resource must be at most ${limits.configBytesMax} bytes, got ${bytes}`
  )
}

const configureBytesMax = ({ resource, after }: Configure): number =>
  EFFECT_BYTES_MAX + stringBytesMax(resource.name) + configsBytesMax(after)

/** Splits the command into one Configure command per topic. */
const splitByTopic = ({ changes }: ConfigureTopics): ReadonlyArray<Configure> =>
  changes.map(({ topicId: name, before, after }) => {
    return { kind: "configure", resource: { type: "topic", name }, before, after }
  })

const configureTopics = (context: DecideContext, command: ConfigureTopics): ConfigureResult => {
  const all = splitByTopic(command)
  for (const { resource, before, after } of all) {
    if (context.overlay.topic(resource.name) === undefined) return { result: "unknown" }
    const configs = context.overlay.configsOf(resource)
    if (!areSameConfigs(configs, before) && !areSameConfigs(configs, after)) return { result: "changed" }
  }
  if (all.some((each) => isOutdatedRollback(context.overlay, each) || conflictsWithEvacuation(context, each)))
    return { result: "changed" }
  // Mirrors change the owners of topics with this command, which must take effect for all topics or for none.
  for (const each of all) configure({ ...context, stateLimits: NO_LIMITS }, each)
  return { result: "configured" }
}

const configure = (context: DecideContext, command: Configure): ConfigureResult => {
  const { overlay, emit } = context
  const { resource, before, after } = command
  if (resource.type === "topic" && overlay.topic(resource.name) === undefined) return { result: "unknown" }
  const configs = overlay.configsOf(resource)
  if (areSameConfigs(configs, after)) return { result: "configured" }
  if (!areSameConfigs(configs, before) || conflictsWithEvacuation(context, command)) return { result: "changed" }
  if (!takeRoom(context, command)) return { result: "full" }
  overlay.configure(resource, after)
  emit({ kind: "configured", resource, configs: after })
  return { result: "configured" }
}

/** The cluster keeps its own records as configs of brokers. Clients that fill the table must not block them. */
const takeRoom = ({ overlay, stateLimits }: DecideContext, command: Configure): boolean => {
  const { resource, before, after } = command
  const { type, name } = resource
  // There is one resource for each agent, and a fixed number for the cluster, such as the states of its regions.
  const isFixed = type === "broker" && !name.includes("/")
  // A promotion checks the limit before it seals its topics, because it cannot be undone after that.
  if (isFixed || isPromotionResource(resource)) return true
  if (type !== "topic" && before.length === 0 && overlay.configuredCount >= limits.configResourcesMax) return false
  const configBytes = configBytesOf(after, name) - configBytesOf(before, name)
  return (type === "broker" && !isAssignmentResource(resource)) || overlay.takeRoom(stateLimits, { configBytes })
}

const applyConfigured = (state: SharedState, { resource, configs }: Configured): void => {
  if (resource.type !== "topic") {
    state.configs.set(resource, configMapOf(configs))
    if (isAssignmentResource(resource)) state.noteTopicChanged(assignedTopicIdOf(resource))
    const promotion = promotionIn(state, resource)
    return promotion === undefined ? undefined : state.offsetMaps.notePromoted(promotion)
  }
  const topic = state.topicById(resource.name)!
  const oldTarget = bucketSetOfTopic(topic.configs)
  state.configureTopic(topic, configs)
  state.moves.noteConfigured(topic, oldTarget)
  state.offsetMaps.noteConfigured(topic)
  noteUseOf(state, bucketSetOfTopic(topic.configs))
}

export const CONFIGS: LogFeature<{
  commands: Sent<Configure | ConfigureTopics, ConfigureResult>
  effects: Configured
}> = {
  commands: {
    configure: {
      number: 7,
      fields: record({ resource: resourceField, ...change }),
      result,
      check: assertConfigure,
      bytesMax: configureBytesMax,
      // The command of a barrier (entry-barriers.ts) has no effect in any state.
      isPipelined: ({ before, after }) => before.length + after.length === 0,
      decide: configure
    },
    "configure-topics": {
      number: 21,
      fields: record({ changes: list("changes", 18, record({ topicId: uuid("topic id"), ...change })) }),
      result,
      check: (command) => splitByTopic(command).forEach(assertConfigure),
      bytesMax: (command) => splitByTopic(command).reduce((bytes, each) => bytes + configureBytesMax(each), 0),
      decide: configureTopics
    }
  },
  effects: {
    configured: {
      number: 12,
      level: 1,
      fields: record({ resource: resourceField, configs: configsField }),
      check: (overlay, { resource: { type, name } }) =>
        assert(type !== "topic" || overlay.topic(name) !== undefined, `configured topic ${name} does not exist`),
      apply: applyConfigured
    }
  }
}
