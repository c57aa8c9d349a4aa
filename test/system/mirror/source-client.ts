/** Tests the client with which mirrors read their source against a real broker, with each authentication method. */
import { strict as assert } from "node:assert"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { kafkaTool, startKafka } from "../../peers/apache-kafka/kafka.ts"
import { TestAuthority } from "../../samples/certificates.ts"
import { freePorts } from "../harness.ts"
import { checkRecords, clusterAt, readBatches, run, stepDeadlineMs, writeBatches } from "./source-reader.ts"
import { type SystemTest } from "../system-test.ts"

const CODECS = [0, 1, 2, 3, 4]
/** The records' timestamps are older than the brokers' default retention. */
const KEPT = { "retention.ms": "-1" }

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
      Effect.flatMap(clusterAt(bootstrap), (cluster) => writeBatches(cluster, { name: topic, configs: KEPT }, CODECS))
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
