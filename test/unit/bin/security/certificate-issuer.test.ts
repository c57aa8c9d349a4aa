/**
 * Goal: with `issuer` an agent makes certificates that clients accept, renews them, and tells of the issuer's expiry; a wrong issuer
 * is refused with field and fix, and is never shown. Method: PEM in variables, handshakes on loopback, a clock that the test moves.
 */
import { createPrivateKey, generateKeyPairSync, X509Certificate } from "node:crypto"
import { once } from "node:events"
import { connect, createServer } from "node:tls"
import { afterEach, assert, it, vi } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { Metrics } from "#core/telemetry/metrics.ts"
import { CertificateWatch } from "../../../../bin/security/certificate-watch.ts"
import { checkCredentials } from "../../../../bin/security/agent-credentials.ts"
import { issueCertificate } from "../../../../bin/security/certificate-authority.ts"
import { loadCertificate } from "../../../../bin/security/certificate-files.ts"
import { DAY_MS, TEST_AUTHORITY, TestAuthority } from "../../../samples/certificates.ts"
import { problemsOf, topologyOf, withChange } from "../../regions/topology-document.ts"
import { observedMetrics } from "../observed-metrics.ts"

afterEach(() => void vi.unstubAllEnvs())

const ROOT = TEST_AUTHORITY.certificate
const issuer = { certificate: "${env:ISSUER_CERT}", key: "${env:ISSUER_KEY}" }
const withSecurity = (security: unknown) => withChange((document) => Object.assign(document, { security }))

const authority = (request = {}, parent?) =>
  issueCertificate(
    {
      subject: "own",
      isAuthority: true,
      validFromMs: Date.now() - DAY_MS,
      validToMs: Date.now() + 50 * DAY_MS,
      ...request
    },
    parent
  )

const provide = ({ cert, key }) => {
  vi.stubEnv("ISSUER_CERT", cert)
  vi.stubEnv("ISSUER_KEY", key)
}

const filesOf = (given, hosts = ["*.agents.example"]) => {
  provide(given)
  return topologyOf(withSecurity({ tls: { issuer, hosts } })).security.tls!
}

/** Both ends show the identity, and trust `ca` alone. Rejects where one refuses. */
const handshake = async (identity, ca: string, servername?: string) => {
  const server = createServer({ ...identity, ca, requestCert: true }, (socket) => socket.end("welcome"))
  await once(server.listen(0, "127.0.0.1"), "listening")
  const client = connect({ ...identity, ca, host: "127.0.0.1", port: server.address().port, servername })
  await once(client, "data").finally(() => [client.destroy(), server.close()])
}

const rsa = authority(generateKeyPairSync("rsa", { modulusLength: 2_048 }))
const edwards = authority(generateKeyPairSync("ed25519"))
const middle = authority({}, ROOT)
const lower = authority({ subject: "lower" }, middle)

for (const [what, given, root, links] of [
  ["a key in SEC1", { ...ROOT, key: createPrivateKey(ROOT.key).export({ type: "sec1", format: "pem" }) }, ROOT, 1],
  ["RSA", rsa, rsa, 1],
  ["Ed25519", edwards, edwards, 1],
  ["intermediates among strangers", { ...lower, cert: ROOT.cert + rsa.cert + middle.cert + lower.cert }, ROOT, 3]
] as const) {
  it.live(`an issuer with ${what} makes a certificate for both ends, by address and by name`, () =>
    Effect.gen(function* () {
      const { identity } = yield* loadCertificate(filesOf(given), ["127.0.0.1", "one.example."])
      assert.lengthOf(identity.cert.match(/BEGIN/g)!, links)
      for (const name of [undefined, "one.example", "b.agents.example"]) {
        yield* Effect.promise(() => handshake(identity, root.cert, name))
      }
      const refused = yield* Effect.flip(Effect.tryPromise(() => handshake(identity, root.cert, "other.example")))
      assert.match(String(refused.cause), /altnames/)
    })
  )
}

it.live("a certificate and its key may be the text of variables", () =>
  Effect.gen(function* () {
    const own = TEST_AUTHORITY.sign("agent")
    provide({ cert: own.cert.replaceAll("\n", "\\n"), key: own.key })
    const { identity } = yield* loadCertificate(topologyOf(withSecurity({ tls: issuer })).security.tls!)
    assert.deepStrictEqual(identity, own)
  })
)

for (const [what, given, problem] of [
  [
    "no authority",
    TEST_AUTHORITY.sign("agent"),
    /issuer.certificate: .*"CN=agent" is not a certificate authority: give/
  ],
  ["another's key", { ...ROOT, key: rsa.key }, /issuer.key: \$\{env:ISSUER_KEY\} is not the key/],
  ["a key in Base64", { ...ROOT, key: btoa(ROOT.key) }, /issuer.key: .* not in Base64/],
  ["the curve P-224", authority(generateKeyPairSync("ec", { namedCurve: "P-224" })), /use P-256/],
  ["the agents' subject", authority({ subject: "meridian-agent" }), /give it a different subject/],
  ["an end in the past", authority({ validToMs: Date.now() - 5_000 }), /"CN=own" expired at/]
] as const) {
  it.live(`an issuer with ${what} is refused, and not shown`, () =>
    Effect.map(Effect.flip(loadCertificate(filesOf(given))), ({ message }) => {
      assert.match(message, problem)
      assert.notMatch(message, /[\w+/]{30}/)
    })
  )
}

it("the topology has either a certificate or an issuer, and hosts only with that", () => {
  for (const [tls, expected] of [
    [{ key: "k" }, /^security.tls.certificate: is missing: .* or `issuer`/],
    [{ issuer: { key: "k" } }, /^security.tls.issuer.certificate: is missing/],
    [{ issuer, key: "k" }, /^security.tls.key: cannot be combined with `issuer`/],
    [{ issuer: { ...issuer, key: ROOT.key } }, /^security.tls.issuer.key: is not a path/],
    [{ ...issuer, hosts: ["a"] }, /^security.tls.hosts: is used only with `issuer`/],
    [{ issuer, hosts: ["::1", "a:9092"] }, /^security.tls.hosts\[1\]: is not a host/],
    [{ issuer, hosts: ["a.*.b"] }, /^security.tls.hosts\[0\]: is not a host/]
  ] as const) {
    const problems = problemsOf(withSecurity({ tls }))
    assert.lengthOf(problems, 1, problems.join("\n"))
    assert.match(problems[0]!, expected)
  }
})

it.live("agents take an issuer for each other only where they trust it and list its names", () =>
  Effect.gen(function* () {
    provide(ROOT)
    vi.stubEnv("OTHER_CERT", new TestAuthority().certificate.cert)
    const check = (change) => {
      const tls = { issuer, ca: issuer.certificate, names: ["CN=meridian-agent"], ...change }
      return checkCredentials(topologyOf(withSecurity({ peers: { mode: "require", tls } })).security)
    }
    yield* check({})
    assert.match((yield* Effect.flip(check({ names: ["CN=x"] }))).message, /issues the names \["CN=meridian-agent"\]/)
    assert.match((yield* Effect.flip(check({ ca: "${env:OTHER_CERT}" }))).message, /is not signed by/)
  })
)

it.live("the certificate is renewed daily and ends with its issuer, whose expiry is what operators see", () =>
  Effect.gen(function* () {
    const own = authority()
    const files = filesOf(own)
    const clock = { nowMs: Date.now(), currentTimeMillisUnsafe: () => clock.nowMs }
    const watch = new CertificateWatch({ files, hosts: [], first: yield* loadCertificate(files), clock })
    const { metrics, observed } = observedMetrics()
    yield* Effect.provideService(watch.observe, Metrics, metrics)
    const after = (days: number) => {
      clock.nowMs += days * DAY_MS
      return Effect.map(Effect.all([watch.renew, watch.check, watch.check]), () => watch.identity().key)
    }
    const daysLeft = () => Math.round((watch.inUse.leaf.validToDate.getTime() - clock.nowMs) / DAY_MS)
    const first = watch.identity().key
    assert.equal(yield* after(0.9), first)
    assert.notEqual(yield* after(0.2), first)
    assert.deepStrictEqual([daysLeft(), watch.warnings()], [7, []])
    const [{ value, attributes }] = observed("meridian_certificate_expiry_seconds")
    assert.deepStrictEqual([Math.round(value / 86_400), attributes], [49, { field: "security.tls.issuer.certificate" }])

    provide({ ...own, key: rsa.key })
    yield* after(46)
    assert.deepStrictEqual(watch.inUse.leaf.validToDate, new X509Certificate(own.cert).validToDate)
    assert.match(watch.warnings().join("\n"), /stays in use: .*not the key.*\n.*"CN=own" expires at/)

    provide(ROOT)
    yield* after(0)
    assert.deepStrictEqual([watch.inUse.leaf.issuer, daysLeft(), watch.warnings()], ["CN=test authority", 7, []])
    yield* after(-2)
    assert.isBelow(watch.inUse.leaf.validFromDate.getTime(), clock.nowMs)
  }).pipe(Effect.provide(Logger.layer([])))
)
