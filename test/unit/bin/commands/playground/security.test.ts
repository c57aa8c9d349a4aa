/** Goal: flags secure a playground, also one whose file was edited, and it stays so. Method: its directory, without agents. */
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeCertificates } from "../../../../../bin/commands/playground/certificates.ts"
import { findTopology, makeMissing, restrictDatabase } from "../../../../../bin/commands/playground/directory.ts"
import { planAgents, topologyText } from "../../../../../bin/commands/playground/plan.ts"
import { hostProblem } from "../../../../../bin/security/certificate-check.ts"
import { loadCertificate } from "../../../../../bin/security/certificate-files.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const FLAGS = { portBase: 9092, httpPortBase: 8080, agentsPerRegion: 16, groups: [], listeners: [], settings: [] }

const prepare = Effect.fnUntraced(function* (dir, flags = {}) {
  const found = yield* findTopology(dir, { ...FLAGS, ...flags }, flags.host)
  yield* makeMissing(found)
  const { regions, listeners } = found.topology
  return { ...found.topology, agents: planAgents(FLAGS, regions, listeners) }
})

const portsOf = ({ agents }) => agents[16].listeners.map(({ protocol, port }) => `${protocol} ${port}`)

it.live("a playground goes from plaintext over both to TLS alone, and remembers it", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    const plain = portsOf(yield* prepare(dir))
    const both = yield* prepare(dir, { listeners: ["ssl", "PLAINTEXT"] })
    assert.sameMembers(portsOf(both), [...plain, "SSL 9492", "SSL 9508", "SSL 9558"])
    yield* prepare(dir, { listeners: ["SSL"] })
    assert.deepStrictEqual(portsOf(yield* prepare(dir)), ["SSL 9192", "SSL 9208", "SSL 9258"])
    assert.deepStrictEqual(portsOf(yield* prepare(dir, { listeners: ["PLAINTEXT"] })), plain)
  })
)

it.live("a playground records an open address in its topology, and creates the token that its HTTP port needs", () =>
  Effect.gen(function* () {
    const accessOf = ({ settings, security }) => [settings.allowsRemoteAnonymous, security.httpToken !== undefined]
    const host = "0.0.0.0"
    assert.deepStrictEqual(accessOf(yield* prepare(temporaryDirectory())), [false, false])
    assert.deepStrictEqual(accessOf(yield* prepare(temporaryDirectory(), { host })), [true, false])
    const secured = yield* prepare(temporaryDirectory(), { host, listeners: ["SASL_PLAINTEXT"] })
    assert.deepStrictEqual(accessOf(secured), [false, true])
    assert.strictEqual(secured.security.tls.certificate, "tls/agent.crt")

    const dir = temporaryDirectory()
    assert.deepStrictEqual(accessOf(yield* prepare(dir, { settings: ["acl.mode=enforce"] })), [false, true])
    const token = readFileSync(join(dir, "http-token"), "utf8")
    assert.match(token, /^[\da-f]{64}\n$/)
    assert.strictEqual(statSync(join(dir, "http-token")).mode & 0o777, 0o600)
    assert.deepStrictEqual(accessOf(yield* prepare(dir)), [false, true])
    assert.strictEqual(readFileSync(join(dir, "http-token"), "utf8"), token)
  })
)

it.live("settings replace those of an edited file, and bring no lost bucket back", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    yield* prepare(dir)
    writeFileSync(join(dir, "metadata.db"), "")
    rmSync(join(dir, "buckets"), { recursive: true })
    writeFileSync(join(dir, "topology.yaml"), `${topologyText()}\n# mine\n  num.partitions: 7`.replaceAll("\n", "\r\n"))
    const rules = String.raw`RULE:^CN=(\w+),O="#: .*$/$1$&/L`
    const { settings } = yield* prepare(dir, {
      settings: ["flush.interval.ms=5", `ssl.principal.mapping.rules=${rules}`]
    })
    assert.deepInclude(settings, { flushIntervalMs: 5, numPartitions: 7, sslPrincipalMappingRules: rules })
    assert.isFalse(existsSync(join(dir, "buckets")))
  })
)

it.live("wrong flags are named with their fix", () =>
  Effect.gen(function* () {
    for (const [flags, problem] of [
      [{ listeners: ["TLS"] }, /--listener TLS: write one of PLAINTEXT, SSL/],
      [{ listeners: ["SSL", "SSL=1000"] }, /each protocol once/],
      [{ listeners: ["SSL=65500"] }, /give at most SSL=65235/],
      [{ settings: ["ssl.client.auth"] }, /write NAME=VALUE/],
      [{ settings: ["authorizer.class.name=StandardAuthorizer"] }, /acl.mode switches ACLs on/],
      [{ settings: ["ssl.clent.auth=none"] }, /no such setting.*ssl.client.auth/]
    ]) {
      assert.match((yield* Effect.flip(prepare(temporaryDirectory(), flags))).message, problem)
    }
    assert.match((yield* prepare(temporaryDirectory(), { listeners: ["PLAINTEXT", "SSL=9192"] })).agents, /used twice/)
  })
)

it.live("its certificate follows the advertised host, under the same authority", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    const { security } = yield* prepare(dir, { listeners: ["SSL"] })
    const authorities = new Set()
    for (const advertised of ["127.0.0.1", "kafka.test", "fd00::1:2"]) {
      yield* makeCertificates(join(dir, "tls"), { advertised })
      assert.isUndefined(hostProblem(yield* loadCertificate(security.tls), advertised))
      authorities.add(readFileSync(join(dir, "tls/ca.crt"), "utf8"))
    }
    assert.equal(authorities.size, 1)
    assert.equal(statSync(join(dir, "tls/ca.key")).mode & 0o077, 0)
  })
)

it.effect("lets only the owner read the database, which contains SCRAM keys", () =>
  Effect.gen(function* () {
    const dir = temporaryDirectory()
    const files = ["metadata.db", "metadata.db-wal"].map((name) => join(dir, name))
    for (const file of files) writeFileSync(file, "", { mode: 0o644 })
    yield* restrictDatabase(yield* findTopology(dir, FLAGS))
    for (const file of files) assert.strictEqual(statSync(file).mode & 0o777, 0o600)
  })
)
