/**
 * Tests the client with which mirrors read their source, against real brokers. It covers the message formats 0 to 2 on
 * brokers from Kafka 0.11 onwards, and each authentication method.
 */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { listGroups, fetchGroupOffsets } from "#core/client/admin/groups.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { kafkaTool, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { type OldVersion, oldVersions, startOldKafka } from "../../peers/apache-kafka/old-kafka.ts"
import { TestAuthority } from "../../samples/certificates.ts"
import { freePorts } from "../harness.ts"
import { checkRecords, clusterAt, codecsOf, readBatches, run, stepDeadlineMs, writeBatches } from "./source-reader.ts"
import { type SystemTest } from "../system-test.ts"

const NONE_TO_LZ4 = [0, 1, 2, 3]
const ZSTD = 4
/** The records' timestamps are older than the brokers' default retention. */
const KEPT = { "retention.ms": "-1" }

/** Maps a topic to each message format that the version can write. Kafka 3 ignores `message.format.version`. */
const formatsOf = (version: OldVersion): Readonly<Record<string, string | undefined>> =>
  version.startsWith("3.")
    ? { "format-2": undefined }
    : { "format-0": "0.9.0.1", "format-1": "0.10.2", "format-2": undefined }

export const topicsOf = (version: OldVersion) =>
  Object.entries(formatsOf(version)).map(([name, format]) => ({
    name,
    configs: format === undefined ? {} : { "message.format.version": format },
    codecs: format === undefined && !version.startsWith("0.") ? [...NONE_TO_LZ4, ZSTD] : NONE_TO_LZ4
  }))

const oldSource = (version: OldVersion): SystemTest => ({
  name: `source client: Kafka ${version}`,
  needs: ["kafka"],
  deadlineMs: 500_000,
  run: async ({ dir, onEnd, say }) => {
    const kafka = await startOldKafka({ version, dir: join(dir, "kafka"), port: await freePorts() })
    onEnd(kafka.stop)
    await run(
      Effect.gen(function* () {
        const cluster = yield* clusterAt(kafka.bootstrap)
        for (const { name, configs, codecs } of topicsOf(version)) {
          const count = yield* writeBatches(cluster, { name, configs: { ...KEPT, ...configs } }, codecs)
          const batches = yield* readBatches(cluster, name, count)
          checkRecords(batches, count, name === "format-0" ? "none" : "kept")
          assert.deepEqual(codecsOf(batches), codecs)
          say(`${name}: ${count} records`)
          yield* checkConfigs(cluster, name)
        }
        yield* checkGroups(cluster, "format-2")
      })
    )
  }
})

export const oldSources = oldVersions.map(oldSource)

const checkConfigs = Effect.fnUntraced(function* (cluster: Cluster, topic: string) {
  const configs = (yield* topicConfigs(cluster, [topic, "nowhere"], stepDeadlineMs)).get(topic)
  assert(Array.isArray(configs), `${topic} has no settings`)
  const found = new Map(configs.map(({ name, value, from }) => [name, `${value} from the ${from}`]))
  assert.equal(found.get("retention.ms"), "-1 from the topic")
  assert.equal(found.get("cleanup.policy"), "delete from the cluster")
})

/** Commits offsets for a group without members, as Flink does, and checks that the client can read them. */
export const checkGroups = Effect.fnUntraced(function* (cluster: Cluster, topic: string) {
  const groupId = "readers"
  const partitions = [{ partitionIndex: 0, committedOffset: 42, committedMetadata: "half" }]
  for (let errorCode: number | undefined; errorCode !== errorCodes.NONE; yield* Effect.sleep(100)) {
    const { from } = cluster.view()!
    const found = yield* cluster.request(from, { api: FindCoordinator, versionMax: 3, body: { key: groupId } })
    if (found.errorCode !== errorCodes.NONE) continue
    const body = { groupId, topics: [{ name: topic, partitions }] }
    const answer = yield* cluster.request(found, { api: OffsetCommit, versionMax: 8, body })
    errorCode = answer.topics[0]!.partitions[0]!.errorCode
  }
  const groups = yield* listGroups(cluster, stepDeadlineMs)
  assert.deepEqual(
    groups.map((group) => group.groupId),
    [groupId]
  )
  const offsets = yield* fetchGroupOffsets(cluster, [...groups, { ...groups[0]!, groupId: "nobody" }])
  assert.deepEqual(offsets.get(groupId), [{ topic, partition: 0, offset: 42, metadata: "half" }])
  assert.deepEqual(offsets.get("nobody"), [])
})

export const secureSource: SystemTest = {
  name: "source client: TLS and logins of Kafka 4.3",
  needs: ["kafka"],
  deadlineMs: 300_000,
  run: async ({ dir, onEnd, say }) => {
    const authority = new TestAuthority()
    const { cert: ca } = authority.certificate
    const port = await freePorts()
    const [plain, secure, mutual, controller] = [port, port + 2, port + 3, port + 1]
    const properties = { ...listeners({ plain, secure, mutual, controller }), ...certificates(dir, authority) }
    const kafka = await startKafka({ dir: join(dir, "kafka"), port, properties })
    onEnd(kafka.stop)
    const bootstrap = `127.0.0.1:${plain}`
    const user = ["--alter", "--entity-type", "users", "--entity-name", "mirror"]
    for (const password of ["SCRAM-SHA-256=[password=open]", "SCRAM-SHA-512=[password=sesame]"]) {
      const args = ["--bootstrap-server", bootstrap, ...user, "--add-config", password]
      await kafkaTool("configs", args, { deadlineMs: stepDeadlineMs })
    }

    const login = { username: "mirror", password: "sesame" }
    const sasl = (own: ClientSecurity["sasl"] & object): ClientSecurity => ({
      protocol: "SASL_SSL",
      tls: { ca },
      sasl: own
    })
    const ways: ReadonlyArray<readonly [string, number, ClientSecurity | undefined]> = [
      ["PLAINTEXT", plain, undefined],
      ["mTLS", mutual, { protocol: "SSL", tls: { ca, ...authority.sign("client", "DNS:client") } }],
      ["SCRAM-SHA-512", secure, sasl({ mechanism: "SCRAM-SHA-512", ...login })],
      ["SCRAM-SHA-256", secure, sasl({ mechanism: "SCRAM-SHA-256", ...login, password: "open" })],
      ["PLAIN", secure, sasl({ mechanism: "PLAIN", ...login })],
      ["OAUTHBEARER", secure, sasl({ mechanism: "OAUTHBEARER", token: Effect.succeed({ value: unsignedToken() }) })]
    ]
    const topic = "orders"
    const count = await run(
      Effect.flatMap(clusterAt(bootstrap), (cluster) =>
        writeBatches(cluster, { name: topic, configs: KEPT }, [...NONE_TO_LZ4, ZSTD])
      )
    )
    for (const [name, at, security] of ways) {
      await run(
        Effect.gen(function* () {
          const cluster = yield* clusterAt(`127.0.0.1:${at}`, security)
          const failures: Array<Error> = []
          checkRecords(yield* readBatches(cluster, topic, count, (error) => failures.push(error)), count)
          say(`${name}: read`)
          if (name !== "SCRAM-SHA-512") return
          // This check outlasts a SASL session. The broker closes any connection that does not re-authenticate,
          // including the reader's.
          const connection = yield* Effect.result(staysOpen(cluster))
          assert.deepEqual([connection._tag, failures], ["Success", []], String(connection))
        })
      )
    }
    const wrong = sasl({ mechanism: "SCRAM-SHA-512", ...login, password: "wrong" })
    for (const [at, security, message] of [
      [secure, wrong, /Denied.*invalid credentials/],
      [
        secure,
        sasl({ mechanism: "AWS_MSK_IAM", region: "here", keys: Effect.succeed(noKeys) }),
        /supports the mechanisms/
      ],
      [secure, undefined, /does this port require TLS or SASL/],
      [secure, { protocol: "SSL", tls: { ca } }, /does this port require SASL/],
      [mutual, { protocol: "SSL", tls: { ca } }, /set tls\.cert and tls\.key/],
      [mutual, { protocol: "SSL" }, /"test authority", which is not trusted/],
      [plain, { protocol: "SSL" }, /does not use TLS on this port/],
      [plain, { ...wrong, protocol: "SASL_PLAINTEXT" }, /does not expect SASL on this port/]
    ] as const) {
      const failed = Effect.flatMap(clusterAt(`127.0.0.1:${at}`, security), (cluster) =>
        Effect.flip(cluster.viewAfter(0))
      )
      assert.match((await run(failed)).message, message)
    }
  }
}

const noKeys = { accessKeyId: "none", secretAccessKey: "none" }
const sessionMs = 4_000

/** Keeps sending requests on one connection for longer than its SASL session lasts. */
const staysOpen = Effect.fnUntraced(function* (cluster: Cluster) {
  const address = cluster.view()!.from
  for (let elapsedMs = 0; elapsedMs < 3 * sessionMs; elapsedMs += 200) {
    yield* cluster.request(address, { api: FindCoordinator, versionMax: 3, body: { key: "anybody" } })
    yield* Effect.sleep(200)
  }
})

function listeners(ports: Readonly<Record<"plain" | "secure" | "mutual" | "controller", number>>) {
  const at = (name: string, port: number): string => `${name}://127.0.0.1:${port}`
  const clients = [at("CLIENT", ports.plain), at("SECURE", ports.secure), at("MUTUAL", ports.mutual)].join(",")
  const module = "org.apache.kafka.common.security"
  const secure = "listener.name.secure"
  return {
    listeners: `${clients},${at("CONTROLLER", ports.controller)}`,
    "advertised.listeners": clients,
    "listener.security.protocol.map": "CLIENT:PLAINTEXT,SECURE:SASL_SSL,MUTUAL:SSL,CONTROLLER:PLAINTEXT",
    "listener.name.mutual.ssl.client.auth": "required",
    [`${secure}.connections.max.reauth.ms`]: String(sessionMs),
    [`${secure}.sasl.enabled.mechanisms`]: "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
    [`${secure}.plain.sasl.jaas.config`]: `${module}.plain.PlainLoginModule required user_mirror="sesame";`,
    [`${secure}.scram-sha-256.sasl.jaas.config`]: `${module}.scram.ScramLoginModule required;`,
    [`${secure}.scram-sha-512.sasl.jaas.config`]: `${module}.scram.ScramLoginModule required;`,
    [`${secure}.oauthbearer.sasl.jaas.config`]: `${module}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`
  }
}

function certificates(dir: string, authority: TestAuthority) {
  const { cert, key } = authority.sign("broker", "IP:127.0.0.1")
  const [store, trusted] = [join(dir, "broker-all.pem"), join(dir, "trusted.pem")]
  writeFileSync(store, key + cert)
  writeFileSync(trusted, authority.certificate.cert)
  return {
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": store,
    "ssl.truststore.type": "PEM",
    "ssl.truststore.location": trusted
  }
}

/** Returns an unsigned token, which Kafka's default OAUTHBEARER handler accepts for tests. */
function unsignedToken(): string {
  const seconds = Math.floor(Date.now() / 1_000)
  const part = (claims: object): string => Buffer.from(JSON.stringify(claims)).toString("base64url")
  return `${part({ alg: "none" })}.${part({ sub: "mirror", iat: seconds, exp: seconds + 3_600 })}.`
}
