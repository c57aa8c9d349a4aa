/**
 * Goal: a password that Meridian stored for both SCRAM mechanisms ends as a whole, and separately set credentials stay
 * independent, as in Kafka. PLAIN accepts only the latest password. Method: the handler of Kafka's API on a log state.
 */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { alterUserScramCredentials } from "#core/agent/handlers/51-alter-user-scram-credentials.ts"
import { storeUsers } from "#core/security/requests/users-command.ts"
import { credentialIdsIn, credentialRowOf, credentialsOf } from "#core/security/authentication/credentials.ts"
import { CredentialLookup } from "#core/security/authentication/credential-lookup.ts"
import { plainServer } from "#core/security/authentication/plain-server.ts"
import { upsertionOf } from "../../../samples/scram-users.ts"
import { settle, stateWithTopic } from "../../log/log-builders.ts"

const [SHA_256, SHA_512] = ["SCRAM-SHA-256", "SCRAM-SHA-512"] as const
const OLD = credentialsOf({ user: "app", password: "old", iterations: 4_096 })

const cluster = Effect.fnUntraced(function* (credentials = OLD) {
  const state = stateWithTopic()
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
    mechanisms: () =>
      Array.from(credentialIdsIn(state.security.credentials.rows), ({ mechanism }) => mechanism).toSorted(),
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

it.effect("PLAIN accepts only the password that was set last, and a deletion revives no older one", () =>
  Effect.gen(function* () {
    for (const [first, last, lastId] of [
      [SHA_256, SHA_512, 2],
      [SHA_512, SHA_256, 1]
    ]) {
      const { set, remove, accepted, mechanisms } = yield* cluster([])
      for (const mechanism of [first, last]) yield* set(mechanism, "old")
      assert.deepEqual(yield* accepted, ["old"])
      yield* set(last, "new")
      assert.deepEqual([yield* accepted, mechanisms()], [["new"], [SHA_256, SHA_512]])
      yield* remove(lastId)
      assert.deepEqual([yield* accepted, mechanisms()], [[], [first]])
      yield* set(first, "other")
      assert.deepEqual(yield* accepted, ["other"])
    }
  })
)

it.effect("credentials that a Kafka client sets stay independent, also if it sets both at once", () =>
  Effect.gen(function* () {
    for (const credentials of [OLD, []]) {
      const { set, remove, accepted, mechanisms } = yield* cluster(credentials)
      yield* Effect.all([set(SHA_256, "new"), set(SHA_512, "other")], { concurrency: 2 })
      assert.deepEqual([yield* accepted, mechanisms()], [["other"], [SHA_256, SHA_512]])
      yield* remove(1)
      assert.deepEqual(yield* accepted, ["other"])
    }
  })
)

const imported = (credentials) => credentials.map((each) => ({ ...each, isSeparate: true }))

it.effect("imported credentials, and the only credential of a user of 0.4.0, survive a change of the other", () =>
  Effect.gen(function* () {
    for (const credentials of [imported(OLD), OLD.slice(0, 1)]) {
      const { set, accepted, mechanisms } = yield* cluster(credentials)
      assert.deepEqual(yield* accepted, ["old"])
      for (const password of ["other", "new"]) yield* set(SHA_512, password)
      assert.deepEqual([yield* accepted, mechanisms()], [["new"], [SHA_256, SHA_512]])
    }
    assert.deepEqual(yield* (yield* cluster()).store(imported(OLD)), ["unchanged"], "an import of 0.4.0 is repeated")
  })
)

it.effect("PLAIN accepts neither of two different imported passwords, because either may be the older one", () =>
  Effect.gen(function* () {
    const [, newer] = credentialsOf({ user: "app", password: "new", iterations: 4_096 })
    const { remove, accepted } = yield* cluster(imported([OLD[0], newer]))
    assert.deepEqual(yield* accepted, [])
    yield* remove(2)
    assert.deepEqual(yield* accepted, [])
  })
)
