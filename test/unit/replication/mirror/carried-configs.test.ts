/** Tests which configs of a source's topics and groups are carried, with the descriptions of several Kafka versions. */
import { assert, describe, it } from "vitest"
import { carriedGroupConfigs, carriedTopicConfigs } from "#replication/mirror/sync/carried-configs.ts"
import { followedSettings } from "#replication/mirror/sync/topic-plan.ts"

const NO_LIMIT = "9223372036854775807"
const [BOTH, BEFORE, AFTER] = ["difference", "before", "after"].map((name) => `message.timestamp.${name}.max.ms`)

const described = (inherited, own = {}) =>
  Object.entries({ ...inherited, ...own }).map(([name, value]) => ({
    name,
    value,
    from: name in own ? "topic" : "cluster"
  }))

const carried = (inherited, own?, defaults = {}) => {
  const { configs, notCarried } = carriedTopicConfigs(described(inherited, own), new Map(Object.entries(defaults)))
  return [Object.fromEntries(configs), notCarried.map(({ name }) => name)]
}

const KAFKA_2 = {
  [BOTH]: NO_LIMIT,
  "message.format.version": "2.8-IV1",
  "message.downconversion.enable": "true",
  "min.insync.replicas": "2",
  "retention.ms": "604800000"
}
const KAFKA_3 = { ...KAFKA_2, [BEFORE]: NO_LIMIT, [AFTER]: NO_LIMIT }
const KAFKA_4 = { [BEFORE]: NO_LIMIT, [AFTER]: "3600000", "errors.deadletterqueue.group.enable": "false" }

describe("the timestamp limits of a mirror topic", () => {
  it.each([
    ["Kafka 2", KAFKA_2, {}, { [AFTER]: NO_LIMIT }],
    ["Kafka 2 with a topic's limit", KAFKA_2, { [BOTH]: "60000" }, { [BEFORE]: "60000", [AFTER]: "60000" }],
    ["Kafka 2 with a broker's limit", { ...KAFKA_2, [BOTH]: "5" }, {}, { [BEFORE]: "5", [AFTER]: "5" }],
    ["Kafka 3.9", KAFKA_3, {}, { [AFTER]: NO_LIMIT }],
    ["Kafka 3.9 with the old and a new limit", KAFKA_3, { [BOTH]: "7", [AFTER]: "9" }, { [BEFORE]: "7", [AFTER]: "9" }],
    ["Kafka 4", KAFKA_4, {}, {}]
  ])("are those of %s", (_, inherited, own, expected) => {
    assert.deepStrictEqual(carried(inherited, own), [expected, []])
  })

  it("override a stricter default of this cluster, but not the mirror file", () => {
    assert.include(carried(KAFKA_2, {}, { [`log.${BEFORE}`]: "1" })[0], { [BEFORE]: NO_LIMIT })
    const settings = followedSettings({ settings: { [AFTER]: 5 } }, described(KAFKA_2), new Map())
    assert.strictEqual(settings.get(AFTER), "5")
  })
})

describe("the other configs of a topic", () => {
  it("get the nearest value if an older Kafka accepts lower ones", () => {
    assert.deepStrictEqual(carried({}, { "retention.ms": "-5", "segment.bytes": "14", "segment.ms": "0" }), [
      { "retention.ms": "-1", "segment.bytes": "1048576", "segment.ms": "1" },
      []
    ])
  })

  it("are not reported if they do not affect clients", () => {
    const own = {
      "remote.storage.enable": "true",
      "flush.messages": "0",
      "internal.segment.bytes": "100",
      "message.format.version": "2.0-IV1",
      "message.downconversion.enable": "false"
    }
    assert.deepStrictEqual(carried({}, own), [{}, []])
  })

  it("are reported if they are unknown, hidden or invalid, or serve old clients", () => {
    const own = {
      "errors.deadletterqueue.group.enable": "true",
      "vendor.secret": null,
      "retention.bytes": null,
      "message.downconversion.enable": "true",
      "meridian.delete.grace.ms": "5"
    }
    const inherited = { "message.format.version": "0.10.2-IV0", "compression.type": "brotli" }
    assert.deepStrictEqual(carried(inherited, own), [{}, Object.keys({ ...inherited, ...own })])
  })

  it("include the restrictions of a Meridian source", () => {
    const own = { "meridian.inline": "false", "meridian.placement": "local:east" }
    assert.deepStrictEqual(carried({}, own), [own, []])
  })
})

describe("the configs of a group", () => {
  const LOCK = "share.record.lock.duration.ms"
  const SESSION = "consumer.session.timeout.ms"
  const group = (facts, inherited, own) =>
    carriedGroupConfigs(
      new Map(described(inherited, own).map(({ name, value, from }) => [name, { value, isOwn: from === "topic" }])),
      facts
    )

  it.each([true, false])(
    "are reported if they are unknown, whatever their prefix (share group: %s)",
    (isShareGroup) => {
      const own = { "errors.deadletterqueue.topic.name": "dlq.jobs", "share.new": "1", "vendor.secret": null }
      const { notCarried } = group({ isShareGroup }, { "errors.deadletterqueue.copy.record.enable": "false" }, own)
      assert.deepStrictEqual(Object.fromEntries(notCarried.map(({ name, value }) => [name, value])), own)
    }
  )

  it("are carried for a share group, or name the limit that prevents it", () => {
    const inherited = { "share.delivery.count.limit": "7", [SESSION]: "90000" }
    const { configs, notCarried } = group({ isShareGroup: true }, inherited, { [LOCK]: "900000" })
    assert.deepStrictEqual([...configs], [["share.delivery.count.limit", "7"]])
    assert.deepStrictEqual(
      notCarried.map(({ fix }) => fix),
      [{ on: "brokers", name: "group.share.max.record.lock.duration.ms", value: "900000" }]
    )
    for (const name of [notCarried[0].fix.name, `group.${LOCK}`]) {
      const fixed = group({ isShareGroup: true, cluster: new Map([[name, "900000"]]) }, {}, { [LOCK]: "900000" })
      assert.deepStrictEqual(fixed, { configs: new Map([[LOCK, "900000"]]), notCarried: [] })
    }
  })

  it("are reported for a consumer group until it has them here", () => {
    const fixesOf = (own?) =>
      group({ isShareGroup: false, own }, { [LOCK]: "900000" }, { [SESSION]: "50000" }).notCarried.map(({ fix }) => fix)
    assert.deepStrictEqual(fixesOf(), [{ on: "group", name: SESSION, value: "50000" }])
    assert.deepStrictEqual(fixesOf(new Map([[SESSION, "50000"]])), [])
  })
})
