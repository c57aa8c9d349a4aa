/**
 * Goal: only the present password lets a user in, nobody learns which users exist, and neither the database nor a flood of guesses locks
 * users out. Method: tokens into the mechanisms (login-world.ts).
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { scramExchange } from "#core/client/sasl/scram.ts"
import { credentialIn, credentialKeyOf, credentialRowOf } from "#core/security/authentication/credentials.ts"
import { saslLimits } from "#core/security/rules/sasl/limits.ts"
import { clientProofOf, deriveSaltedPassword } from "#core/security/rules/scram.ts"
import { userCredentialOf } from "../../../samples/scram-users.ts"
import { ALICE, loginWorld } from "./login-world.ts"

const mechanism = "SCRAM-SHA-256"
const ID = { user: ALICE.user, mechanism }

const add = ({ table }, user) => table.change([credentialRowOf(userCredentialOf(user))])
const plain = ({ take, mechanisms }, text) => take(mechanisms.get("PLAIN"), text)
const challenge = ({ take, mechanisms }, text) => take(mechanisms.get(mechanism), text)

const scram = async (world, { user, password }, between = () => {}) => {
  const client = scramExchange({ mechanism, username: user, password, nonce: "own" })
  const { token, next } = await challenge(world, client.first)
  between()
  const step = await world.take(next, client.next(token))
  if (step.kind === "accepted") assert.isUndefined(client.next(step.token))
  return step
}

describe("SCRAM", () => {
  it("takes the right password only, whatever letters it and the name have", async () => {
    const world = loginWorld()
    const odd = { user: "CN=2C,ü=3D", password: "größer" }
    add(world, odd)
    assert.include(await scram(world, odd), { kind: "accepted", user: odd.user })
    assert.include(await scram(world, { ...odd, password: ALICE.password }), { reason: "wrong password" })
    assert.include(await challenge(world, "n,a=admin,n=alice,r=1"), { kind: "refused" })
  })

  it.for([
    ["accepted", "with the client's part twice, as old librdkafka sends it", (nonce) => `own${nonce}`],
    ["refused", "of another login", (nonce) => `${nonce}x`]
  ])("%s: a nonce %s", async ([kind, , changed]) => {
    const world = loginWorld()
    const { token, next } = await challenge(world, "n,,n=alice,r=own")
    const credential = credentialIn(world.table.rows, ID)
    const final = `c=biws,r=${changed(/^r=([^,]+)/.exec(token)[1])}`
    const proof = clientProofOf(
      credential,
      deriveSaltedPassword(credential, ALICE.password),
      `n=alice,r=own,${token},${final}`
    )
    assert.include(await world.take(next, `${final},p=${proof.toString("base64")}`), { kind })
  })

  it("refuses a user who is deleted between its two messages", async () => {
    const world = loginWorld()
    assert.include(await scram(world, ALICE, () => world.table.change([[credentialKeyOf(ID)]])), { kind: "refused" })
  })

  it("shows an unknown user a salt like a real one, the same at each agent, and logs no name", async () => {
    const [one, other, foreign] = [loginWorld(), loginWorld(), loginWorld()]
    add(one, { ...ALICE, iterations: 5_000 })
    other.table.replaceWith(one.table.rows)
    const shown = async (world, user) =>
      /,s=(.*),i=(.*)/.exec((await challenge(world, `n,,n=${user},r=1`)).token).slice(1)
    const [salt, iterations] = await shown(one, "nobody")
    assert.match(`${atob(salt)} ${iterations}`, /^[0-9a-z]{18,26} 5000$/)
    assert.deepEqual(await shown(other, "nobody"), [salt, iterations])
    assert.notInclude([...(await shown(one, "somebody")), ...(await shown(foreign, "nobody"))], salt)
    assert.hasAllKeys(await scram(one, { ...ALICE, user: "nobody" }), ["kind", "reason"])
  })
})

describe("PLAIN", () => {
  it("goes by either credential, and forgets a password that was changed", async () => {
    const world = loginWorld()
    assert.include(await plain(world, "\0alice\0hunter2"), { kind: "accepted", user: "alice" })
    assert.include(await plain(world, "\0alice\0other"), { kind: "refused" })
    assert.include(await plain(world, "admin\0alice\0hunter2"), { kind: "refused" })
    world.table.change([[credentialKeyOf(ID)]])
    add(world, { user: "alice", password: "other", mechanism: "SCRAM-SHA-512" })
    const [old, unknown] = [await plain(world, "\0alice\0hunter2"), await plain(world, "\0nobody\0other")]
    assert.deepEqual([old.kind, old.message], ["refused", unknown.message])
    assert.include(await plain(world, "alice\0alice\0other"), { kind: "accepted" })
  })

  it("lets a known password pass a full queue of guesses, which is free again when they hang up", async ({
    onTestFinished
  }) => {
    const { hashesWaiting } = saslLimits
    onTestFinished(() => void Object.assign(saslLimits, { hashesWaiting }))
    Object.assign(saslLimits, { hashesWaiting: 5 })
    const world = loginWorld()
    await plain(world, "\0alice\0hunter2")
    const guesses = Array.from({ length: 5 }, () =>
      world.run(world.mechanisms.get("PLAIN")(Buffer.from("\0alice\0guess")))
    )
    const steps = await Promise.all([plain(world, "\0alice\0guess"), plain(world, "\0alice\0hunter2")])
    assert.deepEqual(
      steps.map(({ kind }) => kind),
      ["unavailable", "accepted"]
    )
    for (const guess of guesses) guess.interruptUnsafe()
    assert.include(await plain(world, "\0alice\0guess"), { kind: "refused" })
  })
})

describe("the log", () => {
  const BOB = { user: "bob", password: "new" }

  it.for([(world) => scram(world, BOB), (world) => plain(world, "\0bob\0new")])(
    "is read to its end, for a user who was just made elsewhere (%#)",
    async (login) => {
      const world = loginWorld({ barrier: Effect.sync(() => add(world, BOB)) })
      assert.include(await login(world), { kind: "accepted" })
    }
  )

  it("holds up only one login now and then while the database hangs", async () => {
    let asked = 0
    const world = loginWorld({
      barrier: Effect.andThen(
        Effect.sync(() => asked++),
        Effect.never
      )
    })
    const first = scram(world, ALICE)
    world.pass(saslLimits.barrierWaitMs)
    assert.include(await first, { kind: "accepted" })
    world.pass(saslLimits.barrierRetryMs)
    void scram(world, ALICE)
    assert.include(await scram(world, ALICE), { kind: "accepted" })
    assert.strictEqual(asked, 2)
  })
})
