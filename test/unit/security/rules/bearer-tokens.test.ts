/**
 * Goal: only the identity provider's tokens for this cluster pass, also while its keys change and while it is away.
 * Method: a provider on loopback or in a file, with keys that are made here.
 */
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { Effect, Logger } from "effect"
import { exportJWK, generateKeyPair, SignJWT, UnsecuredJWT } from "jose"
import { afterAll, assert, beforeAll, it } from "vitest"
import { makeJwtVerifier } from "#backends/logins/jwt-verifier.ts"
import { loginLimits } from "#backends/logins/limits.ts"
import { parseSettings } from "#core/config/settings.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { watchBearerTokens } from "../../../../bin/security/bearer-tokens.ts"
import { collectGarbage } from "../../../support/collect-garbage.ts"
import { listenInTest } from "../../../support/local-server.ts"
import { until } from "../../../support/until.ts"
import { temporaryFile } from "../../bin/temporary-directory.ts"

const { keySetPauseMs } = loginLimits
beforeAll(() => void Object.assign(loginLimits, { keySetPauseMs: 1 }))
afterAll(() => void Object.assign(loginLimits, { keySetPauseMs }))

const inSeconds = (seconds) => Math.floor(Date.now() / 1_000) + seconds
const claimsWith = (changed) => ({ iss: "provider", aud: "kafka", azp: "app", exp: inSeconds(600), ...changed })

const keyNamed = async (kid) => {
  const { publicKey, privateKey } = await generateKeyPair("ES256")
  const sign = (changed = {}, header = { kid }) =>
    new SignJWT(claimsWith(changed)).setProtectedHeader({ alg: "ES256", ...header }).sign(privateKey)
  return { jwk: { ...(await exportJWK(publicKey)), kid }, sign }
}
const [OLD, NEW, FORGED] = await Promise.all(["old", "new", "old"].map(keyNamed))
const setOf = (...keys) => JSON.stringify({ keys: keys.map(({ jwk }) => jwk) })

const settingsWith = (url) => ({
  "sasl.enabled.mechanisms": "OAUTHBEARER",
  "sasl.oauthbearer.jwks.endpoint.url": url,
  "sasl.oauthbearer.expected.issuer": "provider",
  "sasl.oauthbearer.expected.audience": "other, kafka",
  "sasl.oauthbearer.sub.claim.name": "azp",
  "sasl.oauthbearer.clock.skew.seconds": 300
})

const withVerifier = (url, use, changed = {}) =>
  watchBearerTokens({ ...parseSettings(settingsWith(url)).settings, ...changed }).pipe(
    Effect.flatMap(({ verify }) => Effect.promise(() => use(async (token) => Effect.runPromise(verify(await token))))),
    Effect.catch(({ message }) => Effect.succeed(message)),
    Effect.scoped,
    Effect.provide(Logger.layer([])),
    Effect.runPromise
  )

it("signature, issuer, audience, times and subject are checked", async () => {
  const refusal = await withVerifier(`file:${temporaryFile(`\uFEFF${setOf(OLD, NEW)}`)}`, async (verify) => {
    assert.closeTo((await verify(OLD.sign())).lifetimeMs, 600_000, 100_000)
    for (const token of [NEW.sign({}, {}), OLD.sign({ aud: ["x", "kafka"] }), OLD.sign({ exp: inSeconds(-10) })]) {
      const { subject, lifetimeMs } = await verify(token)
      assert.deepEqual([subject, lifetimeMs > 0], ["app", true])
    }
    const byHmac = new SignJWT(claimsWith())
      .setProtectedHeader({ alg: "HS256", kid: "old" })
      .sign(Buffer.from(setOf(OLD)))
    for (const [token, why] of [
      [FORGED.sign(), "not signed by"],
      [FORGED.sign({}, { jwk: FORGED.jwk }), "not signed by"],
      [byHmac, "not a JWT"],
      [new UnsecuredJWT(claimsWith()).encode(), "not a JWT"],
      [OLD.sign({ iss: "provider/" }), 'iss claim is not accepted: "provider/"'],
      [OLD.sign({ aud: "mail" }), "aud claim"],
      [OLD.sign({ aud: undefined }), "no aud claim"],
      [OLD.sign({ exp: undefined }), "no exp claim"],
      [OLD.sign({ exp: inSeconds(-400) }), "expired"],
      [OLD.sign({ nbf: inSeconds(500) }), "nbf claim"],
      [OLD.sign({ azp: 7, sub: "app" }), "azp claim"]
    ]) {
      assert.include((await verify(token)).reason, why)
    }
  })
  assert.isUndefined(refusal)
})

it("without an expected audience, only tokens without an aud claim pass", async () => {
  const url = `file:${temporaryFile(setOf(OLD))}`
  const { "sasl.oauthbearer.expected.audience": _, ...written } = settingsWith(url)
  const { tokenAudiences } = parseSettings(written).settings
  const verifyAll = (verify) =>
    Promise.all(
      [{ aud: undefined }, { aud: "mail" }, { aud: undefined, iss: "other" }].map((claims) => verify(OLD.sign(claims)))
    )
  const [without, ofOtherService, ofOtherIssuer] = await withVerifier(url, verifyAll, { tokenAudiences })
  assert.include(without, { kind: "valid", subject: "app" })
  assert.match(
    ofOtherService.reason,
    /aud claim is not accepted: "mail", and sasl.oauthbearer.expected.audience is not set/
  )
  assert.include(ofOtherIssuer.reason, "iss claim")
})

it("a topology without an expected audience gets a warning, unless ACLs are enforced", () => {
  const warningsWith = (changed) => {
    const settings = { ...settingsWith("https://login.example.com/keys"), ...changed }
    const place = { regions: [{ name: "here" }], buckets: [{ name: "a", region: "here", url: "memory:" }] }
    const text = JSON.stringify({ cluster: "one", ...place, metadata: { url: "sqlite:metadata.db" }, settings })
    return topologyWarnings(parseTopology(text, "topology.yaml").success).filter((line) => line.includes("audience"))
  }
  const none = { "sasl.oauthbearer.expected.audience": "" }
  assert.lengthOf(warningsWith(none), 1)
  assert.isEmpty(warningsWith({ ...none, "acl.mode": "enforce" }))
  assert.isEmpty(warningsWith({}))
})

it("a new key is taken at once, and known ones outlast an outage of the provider", async () => {
  let published
  const server = createServer((_, answer) => answer.writeHead(published === undefined ? 503 : 200).end(published))
  const kinds = await withVerifier(`http://127.0.0.1:${await listenInTest(server)}/keys`, async (verify) => {
    const seen = []
    for (published of [undefined, setOf(OLD), undefined, '{"keys":[]}', setOf(NEW)]) {
      seen.push(`${(await verify(NEW.sign())).kind} ${(await verify(OLD.sign())).kind}`)
    }
    return seen
  })
  assert.deepEqual(kinds, [
    "unavailable unavailable",
    "invalid valid",
    "unavailable valid",
    "unavailable valid",
    "valid invalid"
  ])
})

it("the token of a client that has left is not kept while the provider is silent", async () => {
  const reloads = []
  const reload = () => new Promise((resolve) => reloads.push(resolve))
  // An object in place of the text, so that its end can be seen.
  const token = new WeakRef({})
  const login = Effect.runFork(makeJwtVerifier({ reload }, {})(token.deref()))
  await until("the keys are reloaded", () => reloads.length > 0)
  login.interruptUnsafe()
  await until("the login is garbage collected", () => {
    collectGarbage()
    return token.deref() === undefined
  })
  assert.lengthOf(reloads, 1)
})

it("a withdrawn key is dropped at the next refresh", async () => {
  const file = temporaryFile(setOf(OLD, NEW))
  const withdraw = (verify) => {
    writeFileSync(file, setOf(NEW))
    return until("the old key is rejected", async () => (await verify(OLD.sign())).kind === "invalid")
  }
  assert.isTrue(await withVerifier(`file://${file}`, withdraw, { jwksRefreshMs: 5 }))
})

it("wrong settings stop the start, with the field and without the file's text", async () => {
  const refusal = await withVerifier(`file:${temporaryFile("very secret")}`, async () => "started")
  assert.match(refusal, /^settings.sasl.oauthbearer.jwks.endpoint.url: .* must be JSON/)
  assert.notInclude(refusal, "secret")
  assert.lengthOf(parseSettings({ "sasl.enabled.mechanisms": "oauthbearer" }).problems, 2)
  assert.include(parseSettings({ "sasl.enabled.mechanisms": "GSSAPI" }).problems[0].message, "SCRAM-SHA-256")
  for (const url of ["keys.json", "file://keys.json", "https://a:b@127.0.0.1/"])
    assert.isFalse(parseSettings(settingsWith(url)).ok, url)
})
