/** Tests how a mirror is planned: name patterns, document validation, topic configs, and the action for each topic. */
import { assert, describe, it } from "vitest"
import { MIRROR_CONFIG, MIRROR_SOURCE_ID_CONFIG } from "#core/model/mirror-config.ts"
import { forbiddenSecret } from "#replication/mirror/source/allowed-secrets.ts"
import { isMirrorDocument, parseMirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { securityProblems } from "#replication/mirror/document/mirror-security.ts"
import { followedSettings, planTopic } from "#replication/mirror/sync/topic-plan.ts"
import { mirrorConfigs, mirrorIn } from "#replication/mirror/mirrors-in-log.ts"
import { unmatchedPatterns, isIncluded, matches, renamed } from "#replication/mirror/document/topic-patterns.ts"

describe("name patterns", () => {
  it("match whole names, and match internal topics only explicitly", () => {
    const all = { include: ["*"], exclude: ["tmp-?"] }
    assert.deepStrictEqual(
      ["orders", "tmp-1", "tmp-12", "__schemas", "a.b"].map((name) => isIncluded(all, name)),
      [true, false, true, false, true]
    )
    assert.isTrue(isIncluded({ include: ["__schemas"], exclude: [] }, "__schemas"))
    assert.isFalse(isIncluded({ include: ["a.b"], exclude: [] }, "axb"))
  })

  it("match quickly, however many wildcards they have", () => {
    assert.isFalse(matches(`${"*a".repeat(100)}b`, "a".repeat(249)))
    assert.isTrue(matches("*ab*c*", "aabbc"))
  })

  it("rename by the rule for the exact name, or else by the first rule that matches", () => {
    const rules = { "eu.*.v1": "*", "*": "old.*", _schemas: "_schemas" }
    const names = ["eu.orders.v1", "logs", "_schemas", "constructor"].map((name) => renamed(rules, name))
    assert.deepStrictEqual(names, ["orders", "old.logs", "_schemas", "old.constructor"])
  })

  it("are reported with a hint if they match nothing", () => {
    const names = ["orders.eu", "Payments"]
    assert.deepStrictEqual(unmatchedPatterns(["orders.*", "payments", "ordres.eu", "^orders.+$", "x*"], names), [
      { pattern: "payments", hint: 'did you mean "Payments"?' },
      { pattern: "ordres.eu", hint: 'did you mean "orders.eu"?' },
      { pattern: "^orders.+$", hint: 'patterns are not regular expressions: write "orders*"' },
      { pattern: "x*", hint: "no similar name exists" }
    ])
  })

  it("get a hint with the whole name of a quota's entity or a principal", () => {
    const names = ["client-id=billing", "user=ann,client-id=shop", "User:bob"]
    assert.deepStrictEqual(
      unmatchedPatterns(["billing", "user=anne,client-id=shop", "bob"], names).map(({ hint }) => hint),
      names.map((name) => `did you mean "${name}"?`)
    )
  })
})

const DOCUMENT = `
name: old-cluster
source: { bootstrap: "kafka-1:9092, kafka-2:9092" }
topics: { include: ["orders-*"] }
`

describe("a mirror's document", () => {
  it("is stored in the log and read back unchanged", () => {
    const document = parseMirrorDocument(DOCUMENT)
    assert.isTrue(isMirrorDocument(document))
    const mirror = { document, isPaused: true }
    assert.deepStrictEqual(mirrorIn(mirrorConfigs(document, "first")), mirror)
    assert.isUndefined(mirrorIn(new Map()))
  })

  it("keeps the accepted differences out of the text that older agents parse", () => {
    const document = parseMirrorDocument(`${DOCUMENT}accept: [broker/super.users]`)
    const configs = mirrorConfigs(document, undefined)
    assert.deepStrictEqual(mirrorIn(configs)?.document, document)
    assert.deepStrictEqual(JSON.parse(configs.get("document")!), parseMirrorDocument(DOCUMENT))
  })

  it("shows an example if the topics are written as a list", () => {
    const [problem] = parseMirrorDocument("{ name: old, source: { bootstrap: 'kafka-1:9092' }, topics: [a] }")
    assert.strictEqual(problem.path, "topics")
    assert.include(problem.message, 'write a map such as { include: ["orders-*"] }')
  })

  it("reports each mistake with its field and the fix", () => {
    const problemsOf = (text) => parseMirrorDocument(text).map(({ path, message }) => `${path}: ${message}`)
    const wrong = problemsOf(`
name: "old cluster"
source:
  bootstrap: kafka-1
  security: { protocol: SASL_SSL, mechanism: SCRAM-SHA-512, password: secret }
topics: { include: [], rename: { "a*": b, c: "d e" } }
followSettings: { exclude: [retention] }
settings: { retention.ms: never, segment.colour: red }
limits: { bytesPerSecond: 10 }
`)
    for (const expected of [
      /^name: "old cluster" cannot be a name/,
      /^source\.bootstrap: "kafka-1" is not an address: write HOST:PORT/,
      /^source\.security\.password: contains the secret itself/,
      /^source\.security\.username: is missing: SCRAM-SHA-512 needs it/,
      /^topics\.include: is empty/,
      /^topics\.rename\.a\*: needs two names/,
      /^topics\.rename\.c: /,
      /^followSettings\.exclude: "retention" matches no topic setting/,
      /^settings\.retention\.ms: .*never/,
      /^settings\.segment\.colour: /,
      /^limits\.bytesPerSecond: must be an integer of at least 65536/
    ]) {
      assert.isTrue(
        wrong.some((problem) => expected.test(problem)),
        `${expected} in ${wrong.join("\n")}`
      )
    }
    assert.match(problemsOf("name: x\ntopic: {}").join("\n"), /topic: .*topics/)
    const mistyped =
      "name:\ntopics: { include: [1], rename: { a: 1 } }\nsettings: { a: }\nlimits: { bytesPerSecond: 10MB }"
    assert.notMatch(problemsOf(mistyped).join("\n"), /something else/)
    assert.match(problemsOf("")[0], /empty/)
  })
})

describe("the validation of a source's security settings", () => {
  const fieldsOf = (security) =>
    securityProblems(security).map(({ path, message }) => `${path.replace("source.security.", "")} ${message}`)

  it("reports missing fields, unused fields and invalid values", () => {
    const secret = "${env:SECRET}"
    assert.deepStrictEqual(fieldsOf({ protocol: "SASL_SSL", mechanism: "PLAIN", username: "me", password: secret }), [])
    assert.deepStrictEqual(fieldsOf({ protocol: "SASL_SSL", mechanism: "OAUTHBEARER", token: secret }), [])
    assert.deepStrictEqual(fieldsOf({ protocol: "SASL_SSL", mechanism: "AWS_MSK_IAM", region: "eu-west-1" }), [])
    assert.deepStrictEqual(fieldsOf({ protocol: "SSL", certificate: "-----BEGIN CERTIFICATE-----", key: secret }), [])
    for (const [security, expected] of [
      [{ protocol: "SASL_SSL" }, /^mechanism is missing/],
      [{ protocol: "SSL", mechanism: "PLAIN", username: "me", password: secret }, /^mechanism is not used with SSL/],
      [{ protocol: "PLAINTEXT", ca: secret }, /^ca is not used with PLAINTEXT/],
      [{ protocol: "SSL", ca: "tls/ca.crt" }, /^ca is not PEM text/],
      [{ protocol: "SSL", certificate: "tls/client.crt", key: secret }, /^certificate is not PEM text/],
      [{ protocol: "SSL", key: secret }, /^certificate is missing/],
      [{ protocol: "SASL_SSL", mechanism: "OAUTHBEARER", tokenUrl: "x", clientId: "y" }, /^clientSecret is missing/],
      [{ protocol: "SASL_SSL", mechanism: "AWS_MSK_IAM", password: secret }, /^password is not used here/]
    ]) {
      const problems = fieldsOf(security)
      assert.lengthOf(problems, 1, problems.join("\n"))
      assert.match(problems[0], expected)
    }
  })
})

describe("the secrets of a document", () => {
  const ALLOWED = "env:MIRROR_*,env:MIRROR_A@a:9092+b:9092, file:/run/secrets/mirror*@a:9092+idp.example.com"
  const problemOf = (security, bootstrap = "a:9092", allowed = ALLOWED) =>
    forbiddenSecret({ bootstrap, security }, allowed)

  it("may refer only to the variables and files that the operator allows", () => {
    for (const password of ["${env:MIRROR_A}", "${file:/run/secrets/mirror-a}", "${file:/run/secrets/mirror/a}"])
      assert.isUndefined(problemOf({ password }))
    for (const password of ["${env:MIRROR_B}", "${env:BUCKET_KEY}", "${env:MIRROR_A}${file:/run/secrets/database}"])
      assert.match(problemOf({ password }), /^password: mirrors may not send .*mirror\.allowed\.secrets/)
    assert.match(problemOf({ password: "${file:/run/secrets/mirror/../database}" }), /without "\.\."/)
  })

  it("go only to their own source, and the refusal names the entry that would allow another", () => {
    const password = "${env:MIRROR_A}"
    assert.isUndefined(problemOf({ password }, "b:9092, a:9092"))
    for (const bootstrap of ["c:9092", "a:9093", "a:9092,c:9092"]) {
      const [, entry] = /add (\S+) to/.exec(problemOf({ password }, bootstrap))
      assert.isUndefined(problemOf({ password }, bootstrap, entry))
    }
    assert.match(problemOf({ mechanism: "AWS_MSK_IAM" }), /add env:AWS_MSK_IAM@a:9092 to/)
  })

  it("go to no other identity provider, and into no error message", () => {
    const clientSecret = "${file:/run/secrets/mirror-a}"
    assert.isUndefined(problemOf({ clientSecret, tokenUrl: "https://idp.example.com/token" }))
    for (const tokenUrl of ["https://idp.example.com@other.example/", `https://idp.example.com${clientSecret}`])
      assert.match(problemOf({ clientSecret, tokenUrl }), /may not send/)
    assert.match(problemOf({ serverName: clientSecret }), /cannot be a reference/)
  })
})

describe("the configs of a mirror topic", () => {
  const configs = [
    { name: "segment.ms", value: "5", from: "topic" },
    { name: "confluent.tier.enable", value: "true", from: "topic" },
    { name: "retention.ms", value: "604800000", from: "cluster" },
    { name: "cleanup.policy", value: "compact", from: "cluster" },
    { name: "min.insync.replicas", value: "2", from: "cluster" }
  ]
  const settingsOf = (mirror, defaults = []) => Object.fromEntries(followedSettings(mirror, configs, new Map(defaults)))

  it("include the source topic's own configs, and the source's defaults that differ from this cluster's", () => {
    assert.deepStrictEqual(settingsOf({}), { "segment.ms": "5", "cleanup.policy": "compact" })
    assert.include(settingsOf({}, [["log.retention.ms", "1000"]]), { "retention.ms": "604800000" })
  })

  it("take their placement from the document, the existing topic or this cluster's default, if the source has no pin", () => {
    const PLACEMENT = "meridian.placement"
    const source = [{ name: PLACEMENT, value: "async", from: "topic" }]
    const defaults = new Map([["meridian.default.placement", "local:default"]])
    const placementOf = (mirror, existing?) => followedSettings(mirror, source, defaults, existing).get(PLACEMENT)
    assert.strictEqual(placementOf({}), "local:default")
    assert.strictEqual(placementOf({}, new Map([[PLACEMENT, "async"]])), "async")
    assert.isUndefined(placementOf({}, new Map()))
    assert.strictEqual(placementOf({ settings: { [PLACEMENT]: "quorum" } }, new Map([[PLACEMENT, "async"]])), "quorum")
    assert.deepStrictEqual(followedSettings({}, source, new Map()), new Map())
  })

  it("do not make a topic inline that was pinned to a region before its rollback", () => {
    const mirror = { settings: { "meridian.inline": "true" } }
    const inlineOf = (placement) =>
      followedSettings(mirror, [], new Map(), new Map([["meridian.placement", placement]])).get("meridian.inline")
    assert.deepStrictEqual([inlineOf("local:east"), inlineOf("async")], [undefined, "true"])
  })

  it("keep an opt-out from inline writes, unless the document turns them on", () => {
    const inlineOf = (settings, existing) =>
      followedSettings({ settings }, [], new Map(), new Map(Object.entries(existing))).get("meridian.inline")
    const [on, off] = [{ "meridian.inline": "true" }, { "meridian.inline": "false" }]
    assert.strictEqual(inlineOf({}, off), "false")
    assert.strictEqual(inlineOf(off, { "meridian.placement": "local:east" }), "false")
    assert.strictEqual(inlineOf(on, off), "true")
    assert.isUndefined(inlineOf({}, on))
  })

  it("can be overridden or excluded by the document", () => {
    const mirror = { settings: { "segment.ms": 7 }, followSettings: { exclude: ["cleanup.*"] } }
    assert.deepStrictEqual(settingsOf(mirror), { "segment.ms": "7" })
  })
})

describe("a topic of the source", () => {
  const source = { name: "or_ders", topicId: "1".repeat(32), partitions: 3 }
  const configs = new Map([
    [MIRROR_CONFIG, "old"],
    [MIRROR_SOURCE_ID_CONFIG, source.topicId]
  ])
  const topic = { name: source.name, configs, partitions: Array(3) }
  const facts = { source, topic, name: source.name, settings: new Map(), wasPromoted: false }

  it.each([
    [/^follow$/, {}],
    [/^create$/, { topic: undefined }],
    [/^promoted$/, { topic: undefined, wasPromoted: true }],
    [/^not described$/, { topic: undefined, settings: "not described" }],
    [/already has an ordinary topic.*topics\.rename/, { topic: { ...topic, configs: new Map() } }],
    [/mirror new writes/, { topic: { ...topic, configs: new Map([[MIRROR_CONFIG, "new"]]) } }],
    [/collides with or\.ders/, { topic: { ...topic, name: "or.ders" } }],
    [/is already the mirror topic of or_ders/, { source: { ...source, name: "renamed" } }],
    [/is an internal topic/, { topic: undefined, name: "__consumer_offsets" }],
    [/truncated or recreated/, { source: { ...source, partitions: 2 } }],
    [/truncated or recreated/, { source: { ...source, topicId: "2".repeat(32) } }]
  ])("gets the plan %s", (expected, change) => {
    const { kind, why } = planTopic("old", { ...facts, ...change })
    assert.match(why ?? kind, expected)
  })
})
