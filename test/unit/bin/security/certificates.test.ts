/**
 * Goal: certificate files are taken as people have them, bad ones are named with field and fix, and a renewal never makes things
 * worse. Method: real files; the watch is told when to read them, by a clock that only the test moves.
 */
import { createPrivateKey, generateKeyPairSync, X509Certificate } from "node:crypto"
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { Metrics } from "#core/telemetry/metrics.ts"
import { CertificateWatch, watchCertificate } from "../../../../bin/security/certificate-watch.ts"
import { topologyText } from "../../../../bin/commands/playground/plan.ts"
import { loadCertificate } from "../../../../bin/security/certificate-files.ts"
import { check } from "../../../../bin/commands/topology/check.ts"
import { DAY_MS, TEST_AUTHORITY } from "../../../samples/certificates.ts"
import { observedMetrics } from "../observed-metrics.ts"
import { temporaryDirectory } from "../temporary-directory.ts"

const FIRST = TEST_AUTHORITY.identity("first")
const SECOND = TEST_AUTHORITY.identity("second")
const EXPIRED = TEST_AUTHORITY.identity("old", { validToMs: Date.now() - 5_000 })
const EARLY = TEST_AUTHORITY.identity("early", { validFromMs: Date.now() + DAY_MS })

const write = (directory, texts) => {
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(directory, name), text)
}

const filesOf = (texts = {}) => {
  const directory = temporaryDirectory()
  write(directory, { ...FIRST, ...texts })
  const keyPassword = "password" in texts ? "${file:password}" : undefined
  return { field: "security.tls", directory, certificate: "cert", key: "key", ca: "ca", keyPassword }
}

const encrypted = (type) =>
  createPrivateKey(FIRST.key).export({ type, format: "pem", cipher: "aes-128-cbc", passphrase: "sesame" })
const changed = (change) => ({ cert: change(FIRST.cert), key: change(FIRST.key) })

describe("certificate files", () => {
  for (const [how, texts] of Object.entries({
    "from Windows": changed((text) => `\uFEFF${text.replaceAll("\n", "\r\n")}`),
    "indented, behind a comment in Latin-1": changed((text) =>
      Buffer.from(`Zoë\n${text}`.replaceAll("\n", "\n  "), "latin1")
    ),
    "in one line": changed((text) => JSON.stringify(text)),
    "as one file, with the chain in reverse": changed(() => FIRST.ca + FIRST.key + FIRST.cert),
    "with an encrypted key": { key: encrypted("pkcs8"), password: "sesame\n" },
    "with one in the older form": { key: encrypted("sec1"), password: "sesame" }
  })) {
    it.live(`are read ${how}`, () =>
      Effect.map(loadCertificate(filesOf(texts)), ({ identity }) => assert.isTrue(identity.cert.startsWith(FIRST.cert)))
    )
  }

  for (const [what, texts, problem] of [
    ["another's key", { key: SECOND.key }, /^security.tls.key: .* not the key of the certificate "CN=first"/],
    ["an expired one", EXPIRED, /^security.tls.certificate: .*"CN=old" expired at .*renew it/],
    ["one of tomorrow", EARLY, /is not valid before/],
    ["swapped files", { cert: FIRST.key, key: FIRST.cert }, /has no "BEGIN CERTIFICATE"/],
    ["half a bundle", { ca: FIRST.ca + FIRST.ca.slice(0, 200) }, /^security.tls.ca: .* without its END line/],
    ["a lost line", { cert: FIRST.cert.replace(/\n.*/, "") }, /damaged certificate/],
    ["DER", { cert: new X509Certificate(FIRST.cert).raw }, /convert it to PEM/],
    ["UTF-16", { key: Buffer.from(FIRST.key, "utf16le") }, /save it as UTF-8/],
    ["no password", { key: encrypted("pkcs8") }, /is encrypted: add keyPassword/],
    ["a wrong password", { key: encrypted("pkcs8"), password: "barley" }, /correct the password/],
    [
      "a weak key",
      TEST_AUTHORITY.identity("weak", generateKeyPairSync("rsa", { modulusLength: 512 })),
      /at least 2048 bits/
    ]
  ] as const) {
    it.live(`are refused with ${what}`, () =>
      Effect.map(Effect.flip(loadCertificate(filesOf(texts))), ({ message }) => assert.match(message, problem))
    )
  }

  it.live("are checked with the topology, which shows no secret that stands in it by mistake", () =>
    Effect.gen(function* () {
      const { directory } = filesOf()
      for (const [fields, problem] of [
        [{ key: "lost" }, /security.tls.key: .*lost cannot be read \(there is no such file/],
        [{ key: "." }, /name the PEM file itself/],
        [{ key: FIRST.key }, /security.tls.key: is not a path/],
        [{ key: btoa(FIRST.key) }, /security.tls.key: is not a path/],
        [{ keyPassword: "sesame" }, /keyPassword: is a secret in plain text/],
        [{ keyPassword: 987_654 }, /keyPassword/],
        [{ ca: undefined }, /security.tls.ca: is missing, but ssl.client.auth is required/]
      ] as const) {
        const security = JSON.stringify({ tls: { certificate: "cert", key: "key", ca: "ca", ...fields } })
        write(directory, { topology: `${topologyText()}  ssl.client.auth: required\nsecurity: ${security}\n` })
        const { message } = yield* Effect.flip(check(join(directory, "topology")))
        assert.match(message, problem)
        assert.notMatch(message, /sesame|987654|PRIVATE|LS0t/)
      }
    })
  )
})

const watching = Effect.fnUntraced(function* (files = filesOf()) {
  const clock = { nowMs: Date.now(), currentTimeMillisUnsafe: () => clock.nowMs }
  const watch = new CertificateWatch({ files, hosts: ["localhost"], first: yield* loadCertificate(files), clock })
  const { metrics, observed } = observedMetrics()
  yield* Effect.provideService(watch.observe, Metrics, metrics)
  const settle = Effect.andThen(watch.check, watch.check)
  return { watch, clock, settle, directory: files.directory, valueOf: (name) => observed(name)[0]!.value }
})

describe("a renewal", () => {
  it.live("is taken without a warning where key and certificate come one after the other", () =>
    Effect.gen(function* () {
      const { watch, directory, settle } = yield* watching()
      write(directory, { key: SECOND.key })
      yield* watch.check
      assert.deepStrictEqual([watch.identity(), watch.warnings()], [FIRST, []])
      write(directory, { cert: SECOND.cert })
      yield* settle
      assert.deepStrictEqual([watch.identity(), watch.warnings()], [SECOND, []])
    })
  )

  it.live("is taken where a symbolic link is swapped, as by Kubernetes", () =>
    Effect.gen(function* () {
      const files = { ...filesOf(), directory: temporaryDirectory() }
      const at = (name) => join(files.directory, name)
      const publish = (version, identity) => {
        mkdirSync(at(version))
        write(at(version), identity)
        symlinkSync(version, at("..next"))
        renameSync(at("..next"), at("..data"))
      }
      publish("..1", FIRST)
      for (const name of Object.keys(FIRST)) symlinkSync(`..data/${name}`, at(name))
      const { watch, settle } = yield* watching(files)
      publish("..2", SECOND)
      yield* settle
      assert.deepStrictEqual(watch.identity(), SECOND)
    })
  )

  for (const [what, spoil, warning] of [
    ["lacks its key", (directory) => write(directory, { cert: SECOND.cert }), /not the key/],
    ["has expired", (directory) => write(directory, EXPIRED), /expired at/],
    [
      "is for another host",
      (directory) => write(directory, TEST_AUTHORITY.sign("x", "DNS:x")),
      /the agent advertises localhost/
    ],
    ["is gone", (directory) => rmSync(join(directory, "ca")), /cannot be read/]
  ] as const) {
    it.live(`that ${what} leaves the old certificate in use, and says so until it is mended`, () =>
      Effect.gen(function* () {
        const { watch, directory, settle, valueOf } = yield* watching()
        spoil(directory)
        yield* settle
        assert.deepStrictEqual([watch.identity(), valueOf("meridian_certificate_renewal_refused")], [FIRST, 1])
        assert.match(watch.warnings().join(), warning)
        write(directory, FIRST)
        yield* settle
        assert.deepStrictEqual([watch.warnings(), valueOf("meridian_certificate_renewal_refused")], [[], 0])
      })
    )
  }

  it.live("that comes early is taken when it is valid, and warned of before it expires", () =>
    Effect.gen(function* () {
      const { watch, directory, settle, clock, valueOf } = yield* watching()
      write(directory, EARLY)
      yield* settle
      assert.deepStrictEqual(watch.identity(), FIRST)
      clock.nowMs += 2 * DAY_MS
      yield* watch.check
      assert.deepStrictEqual([watch.identity(), watch.warnings()], [EARLY, []])
      clock.nowMs += 80 * DAY_MS
      assert.match(watch.warnings().join(), /"CN=early" expires at/)
      assert.equal(Math.round(valueOf("meridian_certificate_expiry_seconds") / 86_400), 8)
    })
  )

  it.live("that is bad does not keep an agent from going back to its earlier topology", () =>
    Effect.gen(function* () {
      const files = filesOf()
      yield* Effect.scoped(watchCertificate(files))
      write(files.directory, EXPIRED)
      assert.deepStrictEqual((yield* watchCertificate(files)).identity(), FIRST)
    })
  )
})
