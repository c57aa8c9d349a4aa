/**
 * Goal: mistakes in `security.peers` and `security.http` are told with field and fix and without the secret, a bad renewal
 * changes nothing, and nobody is told to require proof too early. Method: topologies with files in a directory.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { changeProblem } from "#regions/topology/peer-rollout.ts"
import { watchSecrets } from "../../../../bin/security/credentials-watch.ts"
import { checkCredentials } from "../../../../bin/security/agent-credentials.ts"
import { peerProofOf } from "#reports/status/sections/peer-proof/collect.ts"
import { TEST_AUTHORITY, TestAuthority } from "../../../samples/certificates.ts"
import { problemsOf, topologyOf, withChange } from "../../regions/topology-document.ts"
import { temporaryDirectory } from "../temporary-directory.ts"

const secret = "${env:SECRET}"
const tls = { certificate: "c", key: "k", ca: "a", names: ["CN=agent"] }
const withSecurity = (security: unknown, rest = {}) =>
  withChange((document) => Object.assign(document, { security }, rest))

it("names what is wrong in the topology, and never a secret", () => {
  for (const [security, expected] of [
    [{ peers: { mode: "offer" } }, /^security.peers: has nothing to prove/],
    [{ peers: { secret } }, /^security.peers.mode: is missing/],
    [{ peers: { mode: "required", secret } }, /offer or require/],
    [{ peers: { mode: "offer", secret: `31415 ${secret}` } }, /^security.peers.secret: is a secret in plain text/],
    [{ peers: { mode: "offer", secret: 31415 } }, /^security.peers.secret: .* a reference/],
    [{ peers: { mode: "offer", tls: { ...tls, names: ["*"] } } }, /^security.peers.tls.names: must list/],
    [{ peers: { mode: "offer", tls: { ...tls, names: undefined } } }, /^security.peers.tls.names: is missing/],
    [{ peers: { mode: "offer", tls: { ...tls, ca: undefined } } }, /^security.peers.tls.ca: is missing/],
    [{ http: { token: "31415" } }, /^security.http.token: is a secret in plain text/],
    [{ http: "31415" }, /^security.http: .*\{ token \}/]
  ] as const) {
    const problems = problemsOf(withSecurity(security))
    assert.lengthOf(problems, 1, problems.join("\n"))
    assert.match(problems[0]!, expected)
    assert.notInclude(problems[0], "31415")
  }
})

it("warns of super users without ACLs, and of keys that cross a network in clear", () => {
  const warnings = (settings: unknown) => topologyWarnings(topologyOf(withSecurity({}, { settings }))).join()
  const keysAt = (url: string) => warnings({ "sasl.oauthbearer.jwks.endpoint.url": url })
  assert.include(warnings({ "super.users": "User:admin" }), "set acl.mode")
  assert.isEmpty(warnings({ "super.users": "User:admin", "acl.mode": "enforce" }))
  assert.include(keysAt("http://login.example/keys"), "use https://")
  assert.isEmpty(keysAt("https://login.example/keys") + keysAt("http://127.0.0.1:8080/keys"))
})

it.effect("follows a secret's file, and keeps the secrets that it has while the file is bad", () =>
  Effect.gen(function* () {
    const reference = { field: "security.http.token", written: "${file:token}", directory: temporaryDirectory() }
    const write = (text: string) => writeFileSync(join(reference.directory, "token"), text)
    const [old, fresh] = ["o".repeat(32), "f".repeat(32)]
    assert.match((yield* Effect.flip(watchSecrets(reference))).message, /^security.http.token: .*ENOENT/)
    write(old)
    const watch = yield* watchSecrets(reference)
    for (const bad of ["", " \n", `${old}\n31415`, `${fresh} `.repeat(5)]) {
      write(bad)
      yield* watch.check
      assert.deepStrictEqual(watch.secrets(), [old])
      assert.match(
        watch.warnings().join(),
        /^the earlier secret stays in use: security.http.token(?!.*(31415|ooo|fff))/
      )
    }
    write(`\uFEFF${old}\r\n\r\n${fresh} \r\n`)
    yield* watch.check
    assert.deepStrictEqual([watch.secrets(), watch.warnings()], [[old, fresh], []])
  }).pipe(Effect.provide(Logger.layer([])))
)

it.live("refuses a certificate of its own that other agents would refuse", () =>
  Effect.gen(function* () {
    const directory = temporaryDirectory()
    const files = { certificate: join(directory, "c"), key: join(directory, "k"), ca: join(directory, "a") }
    const check = ({ cert, key }: { readonly cert: string; readonly key: string }) => {
      writeFileSync(files.certificate, cert)
      writeFileSync(files.key, key)
      writeFileSync(files.ca, TEST_AUTHORITY.certificate.cert)
      return checkCredentials(
        topologyOf(withSecurity({ peers: { mode: "offer", tls: { ...tls, ...files } } })).security
      )
    }
    yield* check(TEST_AUTHORITY.sign("agent"))
    assert.match((yield* Effect.flip(check(TEST_AUTHORITY.sign("shop")))).message, /has the names \["CN=shop"\]/)
    assert.match((yield* Effect.flip(check(new TestAuthority().sign("agent")))).message, /is not signed by/)
  })
)

it("takes no change of the topology after which agents would refuse each other", () => {
  const peersOf = (peers: unknown) => topologyOf(withSecurity({ peers })).security.peers
  const problem = (used: unknown, next: unknown, lacks: ReadonlyArray<string> = []) =>
    changeProblem({ used: peersOf(used), next: peersOf(next) }, lacks) ?? ""
  const [offered, required] = [
    { mode: "offer", secret },
    { mode: "require", secret }
  ]
  const way = [
    undefined,
    offered,
    required,
    { ...offered, tls },
    { mode: "require", tls },
    { mode: "offer", tls },
    undefined
  ]
  for (const [index, next] of way.entries()) assert.strictEqual(problem(way[index - 1], next), "")
  assert.match(problem(undefined, required), /add it with mode: offer first/)
  assert.match(problem(required, { ...required, tls }), /tls: .*add it with mode: offer first/)
  assert.match(problem(required, undefined), /keep it with mode: offer first/)
  assert.match(problem(offered, required, ["b has no secret"]), /would split the cluster: b has no secret/)
})

it("calls it safe to require proof only when each agent has given it to each other", () => {
  const report = (mode: string, proven: Array<string> = [], lacks: Array<string> = []) => ({
    peers: { mode, proven, lacks }
  })
  const status = (...reports: ReadonlyArray<object | undefined>) => {
    const { state, obstacles } = peerProofOf(
      reports.map((each, index) => ({ name: "ab"[index]!, report: each })),
      false
    )
    return [state, ...obstacles].join(": ")
  }
  const a = report("offer", ["b"])
  assert.strictEqual(status({}, {}), "automatic")
  assert.match(status(a, {}), /^offered: b has no security.peers/)
  assert.strictEqual(status(a, undefined), "offered: b does not respond")
  assert.strictEqual(status(a, report("offer")), "offered: b has not reached a yet")
  assert.strictEqual(status(a, report("offer", [], ["why"])), "offered: why")
  assert.strictEqual(status(a, report("offer", ["a"])), "proven")
  assert.strictEqual(status(a, report("require")), "proven")
  assert.strictEqual(status(report("require"), report("require")), "required")
})
