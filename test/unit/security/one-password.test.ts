/**
 * Goal: a password that Meridian stored for both SCRAM mechanisms ends as a whole, and separately set credentials stay
 * independent, as in Kafka. Method: the handler of Kafka's API on a log state, and PLAIN, which accepts either credential.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { alterUserScramCredentials } from "#core/agent/handlers/51-alter-user-scram-credentials.ts"
import { storeUsers } from "#core/agent/security/users-command.ts"
import { credentialRowOf, credentialsOf } from "#core/security/credentials.ts"
import { CredentialLookup } from "#core/security/sasl/credential-lookup.ts"
import { plainServer } from "#core/security/sasl/plain-server.ts"
import { upsertionOf } from "../../samples/scram-users.ts"
import { applyEffects, settle, stateWithTopic } from "../log/log-builders.ts"

const [SHA_256, SHA_512] = ["SCRAM-SHA-256", "SCRAM-SHA-512"] as const
const OLD = credentialsOf({ user: "app", password: "old", iterations: 4_096 })

const cluster = Effect.fnUntraced(function* (credentials = OLD) {
  const state = stateWithTopic()
  applyEffects(state, [{ kind: "format-raised", level: 3 }])
  const submit = (command) => Effect.map(Effect.yieldNow, () => settle(state, [command])[0])
  const services = { log: { state, barrier: Effect.void, submit }, entropy: { uuid: () => "secret" } }
  const actor = { principal: "User:admin" }
  const store = (all) => {
    const values = all.map((each) => ({ mechanism: each.mechanism, value: credentialRowOf(each)[1] }))
    const users = [{ user: "app", credentials: values }]
    return storeUsers({ ...services, actor }, { users, replaces: false, isDryRun: false })
  }
  yield* store(credentials)
  const handle = alterUserScramCredentials.make(services)
  const alter = (request) => handle({ deletions: [], upsertions: [], ...request }, actor)
  const plain = plainServer(new CredentialLookup(services.log, yield* Clock.Clock), "secret")
  const accepts = (password) => Effect.map(plain(Buffer.from(`\0app\0${password}`)), ({ kind }) => kind === "accepted")
  return {
    store,
    set: (mechanism, password) => alter({ upsertions: [upsertionOf({ user: "app", mechanism, password })] }),
    remove: (mechanism) => alter({ deletions: [{ name: "app", mechanism }] }),
    accepted: Effect.filter(["old", "new", "other"], accepts)
  }
})

it.effect(
  "an old password ends when either of its credentials is changed or deleted, even if it was just verified",
  () =>
    Effect.gen(function* () {
      for (const [index, mechanism] of [SHA_256, SHA_512].entries()) {
        const [changed, deleted] = [yield* cluster(), yield* cluster()]
        for (const { accepted } of [changed, deleted]) assert.deepEqual(yield* accepted, ["old"])
        yield* changed.set(mechanism, "new")
        yield* deleted.remove(index + 1)
        assert.deepEqual([yield* changed.accepted, yield* deleted.accepted], [["new"], []])
      }
    })
)

it.effect("credentials that a Kafka client sets stay independent, also if it sets both at once", () =>
  Effect.gen(function* () {
    const { set, remove, accepted } = yield* cluster()
    yield* Effect.all([set(SHA_256, "new"), set(SHA_512, "other")], { concurrency: 2 })
    assert.deepEqual(yield* accepted, ["new", "other"])
    yield* remove(1)
    assert.deepEqual(yield* accepted, ["other"])
  })
)

it.effect("imported credentials, and the only credential of a user of 0.4.0, survive a change of the other", () =>
  Effect.gen(function* () {
    const imported = OLD.map((each) => ({ ...each, isSeparate: true }))
    for (const credentials of [imported, OLD.slice(0, 1)]) {
      const { set, accepted } = yield* cluster(credentials)
      for (const password of ["other", "new"]) yield* set(SHA_512, password)
      assert.deepEqual(yield* accepted, ["old", "new"])
    }
    assert.deepEqual(yield* (yield* cluster()).store(imported), ["unchanged"], "an import of 0.4.0 is repeated")
  })
)
