/**
 * Goal: where proof of membership is required, neither end works with one that has not given it; where it is offered, all
 * work together and say what is lacking. Method: real listeners and connections on loopback, in every pairing.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { connect as connectClient } from "#core/client/connection.ts"
import { PeerHello } from "#core/peer/api/10000-peer-hello.ts"
import { PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { PeerProof } from "#core/peer/api/10009-peer-proof.ts"
import { connect } from "#core/peer/peer-connection.ts"
import { listen } from "#core/peer/peer-listener.ts"
import { type PeerSecurity } from "#core/peer/peer-security.ts"
import { newChallenge, computeProof, provenSecret } from "#core/peer/secret-proof.ts"
import { hasMatchingName } from "#core/security/rules/certificate-names.ts"
import { TEST_AUTHORITY, TestAuthority } from "../../samples/certificates.ts"
import { CLIENT, CLUSTER, HeldHandlers, loopback, SERVER, TIMEOUT, to } from "./peer-world.ts"

type Credentials = Omit<PeerSecurity, "mode">

const secret = (...secrets: ReadonlyArray<string>): Credentials => ({ secrets: () => secrets })
const certificate = (subject: string, hosts = "", authority = TEST_AUTHORITY): Credentials => {
  const identity = { ...authority.sign(subject, hosts), ca: TEST_AUTHORITY.certificate.cert }
  return { tls: { identity: () => identity, names: ["CN=agent-*", "DNS:*.agents.test"] } }
}
const AGENT = certificate("agent-1")
const [KEY, OTHER_KEY] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]

const serve = (security: PeerSecurity, handlers = new HeldHandlers()) =>
  listen({ host: "127.0.0.1", port: 0, self: SERVER, clusterId: CLUSTER, handlers, security, connectionsMax: 100 })

/** What the connection lacks, once it has carried a request. */
const meet = Effect.fnUntraced(function* (client: PeerSecurity, server: PeerSecurity) {
  const connection = yield* connect(to(yield* serve(server), { security: client }))
  yield* connection.request(PeerPing, { shard: 0 }, TIMEOUT)
  return connection.lack
})

describe("members prove it to each other", () => {
  for (const [name, one, other] of [
    ["by a secret", secret("old"), secret("old")],
    ["while a secret is rotated", secret("old", "new"), secret("new")],
    ["by subject and alternative name", AGENT, certificate("host", "DNS:b.agents.test")],
    ["by both", { ...AGENT, ...secret("old") }, { ...AGENT, ...secret("old") }]
  ] as const) {
    it.effect(name, () =>
      Effect.gen(function* () {
        for (const mode of ["offer", "require"] as const) {
          assert.isUndefined(yield* meet({ ...one, mode: "require" }, { ...other, mode }))
          assert.isUndefined(yield* meet({ ...other, mode }, { ...one, mode: "require" }))
        }
      }).pipe(Effect.provide(loopback))
    )
  }
})

describe("is noted with offer, and refused with require, at either end:", () => {
  for (const [name, member, stranger, lack] of [
    ["no secret", secret("old"), {}, /has no secret/],
    ["another secret", secret("old"), secret("new"), /no secret in common/],
    ["no certificate", AGENT, {}, /presented no certificate|TLS from/],
    [
      "a client's certificate of the same authority",
      AGENT,
      certificate("shop"),
      /\(CN=shop\) matches none of|TLS from .*not authenticated/
    ],
    ["an agent's name of another authority", AGENT, certificate("agent-2", "", new TestAuthority("other")), /TLS from/],
    ["one of two proofs", { ...AGENT, ...secret("old") }, AGENT, /has no secret/],
    ["the other of two proofs", { ...AGENT, ...secret("old") }, secret("old"), /certificate|TLS/]
  ] as const) {
    it.effect(name, () =>
      Effect.gen(function* () {
        const databaseSecret = () => KEY
        const other = { ...stranger, mode: "offer", databaseSecret } as const
        for (const meeting of [(own: PeerSecurity) => meet(own, other), (own: PeerSecurity) => meet(other, own)]) {
          assert.match(String(yield* meeting({ ...member, mode: "offer", databaseSecret })), lack)
          assert.include(yield* Effect.flip(meeting({ ...member, mode: "require", databaseSecret })), {
            reason: "Denied",
            operation: "connect"
          })
        }
      }).pipe(Effect.provide(loopback))
    )
  }
})

describe("the database secret", () => {
  const agent = (key: Buffer, more: Partial<PeerSecurity> = {}): PeerSecurity => ({
    mode: "offer",
    databaseSecret: () => key,
    ...more
  })
  const PLAINTEXT: PeerSecurity = { mode: "offer" }
  const test = (name: string, body: () => Generator<any, void, any>) =>
    it.effect(name, () => Effect.provide(Effect.gen(body), loopback) as Effect.Effect<void>)

  test("admits agents that have it, and no others, at either end", function* () {
    assert.isUndefined(yield* meet(agent(KEY), agent(KEY)))
    const foreign = { ...certificate("shop"), mode: "offer" } as const
    for (const stranger of [PLAINTEXT, agent(OTHER_KEY), foreign]) {
      for (const member of [agent(KEY), agent(KEY, AGENT)]) {
        // The port closes a connection that does not start with TLS.
        const reason = stranger === PLAINTEXT ? "Closed" : "Denied"
        assert.strictEqual((yield* Effect.flip(meet(stranger, member))).reason, reason)
        assert.strictEqual((yield* Effect.flip(meet(member, stranger))).reason, "Denied")
      }
    }
  })

  test("is not revealed by a refusal, nor is anything else", function* () {
    const port = yield* serve(agent(KEY, AGENT))
    const security = { protocol: "SSL", tls: { ...certificate("shop").tls!.identity(), verify: "chain" } } as const
    for (const clusterId of [CLUSTER, "unknown"]) {
      const { request } = yield* connectClient({ host: "127.0.0.1", port, clientId: "test", security })
      const response = yield* request(PeerHello, 1, { clusterId, secret: null, ...CLIENT })
      assert.include(response, { errorCode: 31, errorMessage: "the connection is not authenticated", nodeId: -1 })
      assert.notMatch(JSON.stringify(response), /server|test-cluster|2222/)
    }
  })

  test("works beside the configured credentials", function* () {
    for (const configured of [secret("old"), AGENT, { ...AGENT, ...secret("old") }]) {
      const [required, offered] = (["require", "offer"] as const).map((mode) => agent(KEY, { ...configured, mode }))
      assert.isUndefined(yield* meet(required!, offered!))
      assert.isUndefined(yield* meet(offered!, required!))
      assert.isString(yield* meet(offered!, agent(KEY)))
      assert.isString(yield* meet(agent(KEY), offered!))
      assert.strictEqual((yield* Effect.flip(meet(agent(KEY), required!))).reason, "Denied")
      assert.strictEqual((yield* Effect.flip(meet(required!, agent(KEY)))).reason, "Denied")
    }
    assert.match(yield* meet(agent(KEY, certificate("shop")), agent(KEY, AGENT)), /TLS from/)
  })
})

it.effect("no handler sees a client that goes on without a proof, or with that of another connection", () =>
  Effect.gen(function* () {
    const handlers = new HeldHandlers()
    const port = yield* serve({ mode: "require", ...secret("old") }, handlers)
    const client = { ...CLIENT, challenge: newChallenge() }
    const greet = Effect.fnUntraced(function* () {
      const { request } = yield* connectClient({ host: "127.0.0.1", port, clientId: "test" })
      const { challenge } = yield* request(PeerHello, 1, { clusterId: CLUSTER, secret: null, ...client })
      const own = () =>
        computeProof("old", "client", { clusterId: CLUSTER, client, server: { ...SERVER, challenge: challenge! } })
      const prove = (proof: Buffer) => request(PeerProof, 0, { proofs: [{ proof }] })
      return { own, prove, ping: request(PeerPing, 1, { shard: 0 }) }
    })
    const [sound, skipping, replaying, guessing] = yield* Effect.all([greet(), greet(), greet(), greet()])
    assert.isNotNull((yield* sound.prove(sound.own())).proof)
    assert.isNull((yield* replaying.prove(sound.own())).proof)
    assert.isNull((yield* guessing.prove(Buffer.alloc(0))).proof)
    assert.strictEqual((yield* Effect.flip(guessing.prove(guessing.own()))).reason, "Closed")
    for (const { ping } of [skipping, replaying]) assert.strictEqual((yield* Effect.flip(ping)).reason, "Closed")
    assert.deepStrictEqual(handlers.order, [])
  }).pipe(Effect.provide(loopback))
)

it.effect("a server that answers with the proof of another secret is refused", () =>
  Effect.gen(function* () {
    // It says yes to any proof, as one would that poses as an agent.
    const secrets = Object.assign(["other"], { find: () => "other" })
    const refusal = yield* Effect.flip(
      meet({ mode: "require", ...secret("old") }, { mode: "offer", secrets: () => secrets })
    )
    assert.strictEqual(refusal.reason, "Denied")
  }).pipe(Effect.provide(loopback))
)

it("a proof holds for one role and one pair of agents", () => {
  const challenge = Buffer.alloc(32)
  const transcript = { clusterId: CLUSTER, client: { ...CLIENT, challenge }, server: { ...SERVER, challenge } }
  const proofs = [computeProof("old", "client", transcript)]
  assert.strictEqual(provenSecret(["new", "old"], "client", transcript, proofs), "old")
  assert.isUndefined(provenSecret(["old"], "server", transcript, proofs))
  assert.isUndefined(provenSecret(["old"], "client", { ...transcript, server: transcript.client }, proofs))
})

it("a star in a name stands for one word", () => {
  const patterns = ["CN=agent-*,O=Shop", "DNS:*.agents.test"]
  for (const name of ["CN=agent-eu-1,O=Shop", "DNS:*.agents.test"]) assert.isTrue(hasMatchingName([name], patterns))
  for (const name of [
    "",
    "CN=agent-1,OU=apps,O=Shop",
    "CN=agent-1\\,O=Shop",
    "DNS:a.b.agents.test",
    "DNS:a.agents.test.x"
  ]) {
    assert.isFalse(hasMatchingName([name], patterns), name)
  }
})
