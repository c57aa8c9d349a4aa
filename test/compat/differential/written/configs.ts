/** Covers changing and listing the configs of topics, brokers and groups, with valid and invalid input. */
import { dynamicConfigByName } from "#core/config/broker-config.ts"
import { LISTENER_CONFIGS } from "#core/config/kept-broker-configs.ts"
import { MERIDIAN_TOPIC_CONFIGS, TOPIC_CONFIGS } from "#core/config/topic-config.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { ListConfigResources } from "#core/protocol/api/74-list-config-resources.ts"
import { type Body, type Steps, ask, brokerName, each, group, topic, versionsOf } from "../step.ts"
import { configsOf, make } from "./set-up.ts"

/** The configs that size a Kafka broker's own threads, log cleaner and assignor. */
const SIZES_KAFKA =
  /^(background\.threads|num\.(io|network|recovery)\.threads|num\.replica\.fetchers|log\.cleaner\.|group\.consumer\.assignment\.)/

type Change = readonly [operation: keyof typeof OPERATIONS, name: string, value?: string | null]

const TOPIC = 2
const BROKER = 4
const GROUP = 32
const CLIENT_METRICS = 16
const OPERATIONS = { set: 0, delete: 1, append: 2, subtract: 3 }

export const configs = (): Steps => [
  ...versionsOf(AlterConfigs).flatMap(replacements),
  ...versionsOf(IncrementalAlterConfigs).flatMap(changes),
  ...brokers(),
  ...decided(),
  ...groups(),
  ...versionsOf(ListConfigResources).flatMap(resources)
]

const replaced = (
  resourceType: number,
  resourceName: unknown,
  configs: Readonly<Record<string, string | null>> = {}
): Body => ({ resourceType, resourceName, configs: configsOf(configs) })

const changed = (resourceType: number, resourceName: unknown, ...changes: ReadonlyArray<Change>): Body => ({
  resourceType,
  resourceName,
  configs: changes.map(([operation, name, value = null]) => ({ name, configOperation: OPERATIONS[operation], value }))
})

const validated = (...resources: ReadonlyArray<Body>): Body => ({ resources, validateOnly: true })
const done = (...resources: ReadonlyArray<Body>): Body => ({ resources, validateOnly: false })

/** Describes the dynamic configs of a resource, without static configs and built-in defaults. */
const configured = (what: string, resourceType: number, resourceName: unknown): Steps =>
  ask(
    DescribeConfigs,
    4,
    { [what]: { resources: [{ resourceType, resourceName, configurationKeys: null }], includeSynonyms: true } },
    ({ results }) =>
      results[0]!.configs
        .filter(({ configSource }) => configSource < 4 || configSource === 8)
        // Kafka sets this one as a cluster-wide dynamic config from the start.
        .filter(({ name }) => name !== "min.insync.replicas")
  )

const replacements = (version: number): Steps => {
  const name = `replaced-v${version}`
  const of = (configs: Readonly<Record<string, string | null>>) => replaced(TOPIC, topic(name), configs)
  const questions = (asked: Readonly<Record<string, Body>>): Steps => ask(AlterConfigs, version, asked)
  const described = (what: string): Steps => configured(`after ${what}`, TOPIC, topic(name))
  return [
    make(name, 1, { "retention.ms": "5", "segment.ms": "7" }),
    ...questions({ "of none": done(), validated: validated(of({ "retention.ms": "8" })) }),
    ...described("a validation"),
    ...questions({ "of a topic": done(of({ "retention.ms": " 8 ", "cleanup.policy": "compact , delete" })) }),
    ...described("a replacement"),
    ...questions({ "to nothing": done(of({})) }),
    ...described("nothing was named"),
    ...questions({
      "with an unknown name": done(of({ "retention.mz": "8" })),
      "with a bad value": done(of({ "retention.ms": "x" })),
      "with a low value": done(of({ "retention.ms": "-2" })),
      "with a null": done(of({ "retention.ms": null, "segment.ms": null })),
      "with lags that contradict": done(of({ "min.compaction.lag.ms": "9", "max.compaction.lag.ms": "5" })),
      "with the same twice": done({ ...of({}), configs: ["5", "6"].map((value) => ({ name: "retention.ms", value })) }),
      "of topics that are not there": done(
        replaced(TOPIC, topic("absent"), { "retention.ms": "8" }),
        replaced(TOPIC, ""),
        replaced(TOPIC, "a b")
      ),
      // Each resource needs its own name. Otherwise Kafka's error handling treats them as duplicates, and never
      // responds.
      "of other types": done(...[0, 1, 3, 99].map((type) => replaced(type, `x${type}`))),
      "of a broker's loggers": done(replaced(8, brokerName)),
      "good and bad together": done(of({ "retention.ms": "99" }), replaced(TOPIC, topic("absent")))
    }),
    ...described("good and bad together")
  ]
}

const topicChanges: Readonly<Record<string, ReadonlyArray<Change>>> = {
  "a value set and one deleted": [
    ["set", "retention.ms", "8"],
    ["delete", "segment.ms"]
  ],
  "what is not set deleted": [["delete", "segment.ms"]],
  "an unknown one deleted": [["delete", "segment.mz"]],
  "an item appended to a default": [["append", "cleanup.policy", "compact"]],
  "an item appended again": [["append", "cleanup.policy", "compact,delete"]],
  "an item taken away": [["subtract", "cleanup.policy", "delete"]],
  "an item taken away that is not there": [["subtract", "cleanup.policy", "delete"]],
  "the last item taken away": [["subtract", "cleanup.policy", "compact"]],
  "a wrong item appended": [["append", "cleanup.policy", "keep"]],
  "replicas appended": [["append", "leader.replication.throttled.replicas", "0:1,1:1"]],
  "replicas taken away": [["subtract", "leader.replication.throttled.replicas", "0:1"]],
  "replicas appended wrongly": [["append", "leader.replication.throttled.replicas", "zero"]],
  "an item appended to a number": [["append", "retention.ms", "8"]],
  "an item taken from a number": [["subtract", "retention.ms", "8"]],
  "an item appended to an unknown one": [["append", "retention.mz", "8"]],
  "an unknown one set": [["set", "retention.mz", "8"]],
  "a bad value set": [["set", "retention.ms", "x"]],
  "an empty value set": [["set", "cleanup.policy", ""]],
  "a null set": [["set", "retention.ms", null]],
  "a null appended": [["append", "cleanup.policy", null]],
  "the same twice": [
    ["set", "retention.ms", "1"],
    ["delete", "retention.ms"]
  ],
  "a value deleted with a value": [["delete", "retention.ms", "5"]],
  tiering: [["set", "remote.storage.enable", "true"]]
}

const changes = (version: number): Steps => {
  const name = `changed-v${version}`
  const of = (...list: ReadonlyArray<Change>) => changed(TOPIC, topic(name), ...list)
  return [
    make(name, 1, { "retention.ms": "5", "segment.ms": "7" }),
    ...ask(IncrementalAlterConfigs, version, {
      "of none": done(),
      "of nothing": done(of()),
      validated: validated(of(["set", "retention.ms", "8"]))
    }),
    ...Object.entries(topicChanges).flatMap(([what, list]) => [
      ...ask(IncrementalAlterConfigs, version, { [what]: done(of(...list)) }),
      ...configured(`after ${what}`, TOPIC, topic(name))
    ]),
    ...ask(IncrementalAlterConfigs, version, {
      "of a topic twice": done(of(), of(["set", "retention.ms", "1"])),
      "of topics that are not there": done(
        changed(TOPIC, topic("absent"), ["set", "retention.ms", "8"]),
        changed(TOPIC, topic("absent-2"), ["set", "retention.mz", "8"]),
        changed(TOPIC, "", ["set", "retention.ms", "8"]),
        changed(TOPIC, "a b", ["set", "retention.ms", "8"])
      ),
      "of other types": done(...[0, 1, 3, 99].map((type) => changed(type, `x${type}`))),
      "of nobody's metrics": done(changed(CLIENT_METRICS, "", ["set", "interval.ms", "500"]))
    })
  ]
}

/** These steps undo all their changes, because other sequences use the same brokers. */
const brokers = (): Steps => {
  const all = (...list: ReadonlyArray<Change>) => changed(BROKER, "", ...list)
  const one = (...list: ReadonlyArray<Change>) => changed(BROKER, brokerName, ...list)
  const seen = (asked: Readonly<Record<string, Body>>): Steps =>
    Object.entries(asked).flatMap(([what, body]) => [
      ...ask(IncrementalAlterConfigs, 1, { [`of brokers: ${what}`]: body }),
      ...configured(`of all brokers: ${what}`, BROKER, ""),
      ...configured(`of this broker: ${what}`, BROKER, brokerName),
      ...configured(`of a topic: ${what}`, TOPIC, topic("by-default"))
    ])
  return [
    make("by-default"),
    ...seen({
      validated: validated(all(["set", "log.retention.ms", "600000"])),
      "defaults of all": done(all(["set", "log.retention.ms", "600000"], ["set", "message.max.bytes", "5000"])),
      "defaults of one": done(one(["set", "message.max.bytes", "6000"], ["append", "log.cleanup.policy", "compact"])),
      "another retention of one": done(one(["set", "log.retention.ms", "700000"]))
    }),
    ...ask(IncrementalAlterConfigs, 1, {
      "of brokers: a fixed one": done(all(["set", "log.retention.check.interval.ms", "5000"])),
      "of brokers: a bad value": done(all(["set", "message.max.bytes", "x"])),
      "of brokers: a low value": done(all(["set", "message.max.bytes", "-1"])),
      "of brokers: a number appended": done(all(["append", "message.max.bytes", "1"])),
      "of brokers: an unknown one appended": done(all(["append", "no.such.config", "1"])),
      "of brokers: an unknown one deleted": done(all(["delete", "no.such.config"])),
      "of brokers: others": done(...["abc", "-1", "123456"].map((name) => changed(BROKER, name)))
    }),
    ...seen({
      "a throttle": done(one(["set", "leader.replication.throttled.rate", "1000"])),
      threads: done(all(["set", "background.threads", "12"])),
      "all deleted": done(
        all(["delete", "log.retention.ms"], ["delete", "message.max.bytes"], ["delete", "background.threads"]),
        one(
          ["delete", "message.max.bytes"],
          ["delete", "log.cleanup.policy"],
          ["delete", "log.retention.ms"],
          ["delete", "leader.replication.throttled.rate"]
        )
      )
    })
  ]
}

/**
 * Validates each broker config that is not a topic default, cluster-wide and for one broker. The steps compare which
 * values are accepted, and the errors for the others.
 */
const decided = (): Steps => {
  const topicDefaults = new Set([...TOPIC_CONFIGS, ...MERIDIAN_TOPIC_CONFIGS].map(({ brokerName: name }) => name))
  const set = (what: string, name: string, value: string, broker: unknown): Steps =>
    ask(IncrementalAlterConfigs, 1, {
      [`decided of ${what}: ${name}=${value}`]: validated(changed(BROKER, broker, ["set", name, value]))
    })
  const others = [...dynamicConfigByName.values()].flatMap(({ name, type, defaultValue }) => {
    if (topicDefaults.has(name) || SIZES_KAFKA.test(name) || defaultValue === undefined) return []
    const isNumber = ["int", "short", "long", "double"].includes(type)
    const values = isNumber ? [defaultValue, "-1", "0", "x"] : [defaultValue]
    return values.flatMap((value) => [...set("all", name, value, ""), ...set("one", name, value, brokerName)])
  })
  return [...others, ...[...LISTENER_CONFIGS].flatMap((name) => set("a listener", name, "x", brokerName))]
}

const groups = (): Steps => {
  const name = group("group")
  const of = (...list: ReadonlyArray<Change>) => done(changed(GROUP, name, ...list))
  const described = (what: string): Steps =>
    ask(DescribeConfigs, 4, {
      [what]: {
        resources: [{ resourceType: GROUP, resourceName: name, configurationKeys: null }],
        includeSynonyms: true
      }
    })
  const wrong: ReadonlyArray<readonly [name: string, value: string]> = [
    ["consumer.session.timeout.ms", "1000"],
    ["consumer.heartbeat.interval.ms", "20000"],
    ["consumer.assignment.interval.ms", "15001"],
    ["no.such.config", "5"],
    ["share.auto.offset.reset", "never"],
    ["share.delivery.count.limit", "11"],
    ["share.isolation.level", "none"],
    ["streams.num.standby.replicas", "3"],
    ["streams.session.timeout.ms", "x"],
    ["share.auto.offset.reset", "earliest"],
    ["share.auto.offset.reset", "by_duration:PT1H"],
    ["share.auto.offset.reset", "by_duration:P1DT2H"],
    ["share.auto.offset.reset", "by_duration:"],
    ["share.auto.offset.reset", "by_duration:1h"]
  ]
  const nobodys = ["x", ""].map((resourceName) => ({ resourceType: CLIENT_METRICS, resourceName }))
  return [
    ...described("of a group that nobody knows"),
    ...ask(IncrementalAlterConfigs, 1, { "of a group": of(["set", "consumer.session.timeout.ms", "50000"]) }),
    ...described("of a group"),
    ...ask(IncrementalAlterConfigs, 1, { "of a group, deleted": of(["delete", "consumer.session.timeout.ms"]) }),
    ...described("of a group whose configs were deleted"),
    ...ask(IncrementalAlterConfigs, 1, {
      ...each(wrong, ([key, value]) => [`of a group: ${key}=${value}`, of(["set", key, value])]),
      "of no group": done(changed(GROUP, "", ["set", "consumer.session.timeout.ms", "50000"]))
    }),
    ...ask(DescribeConfigs, 4, {
      "of no group": { resources: [{ resourceType: GROUP, resourceName: "", configurationKeys: null }] },
      "of nobody's metrics": { resources: nobodys.map((each) => ({ ...each, configurationKeys: null })) }
    })
  ]
}

const resources = (version: number): Steps => {
  if (version === 0) return ask(ListConfigResources, version, { plain: {} })
  const of = (...types: ReadonlyArray<number>) => each(types, (type) => [`of type ${type}`, { resourceTypes: [type] }])
  return [
    ...ask(ListConfigResources, version, of(TOPIC), ({ configResources }, isOwn) =>
      configResources.filter(({ resourceName }) => isOwn(resourceName))
    ),
    ...ask(ListConfigResources, version, of(BROKER, GROUP, CLIENT_METRICS), ({ configResources, ...rest }) => ({
      ...rest,
      types: [...new Set(configResources.map(({ resourceType }) => resourceType))]
    })),
    ...ask(ListConfigResources, version, of(0, 1, 99))
  ]
}
