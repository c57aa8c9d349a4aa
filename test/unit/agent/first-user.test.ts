/**
 * Goal: `security.firstUser` is made once, as soon as the log can hold it, and never over what an administrator has done. Method: a
 * log state whose commands the test decides at once or late, and a clock that the test moves.
 */
import { afterEach, assert, beforeEach, it, vi } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import {
  credentialIdsIn,
  credentialIn,
  credentialRowOf,
  withDecoySecret
} from "#core/security/authentication/credentials.ts"
import { credentialOf, deriveSaltedPassword, SCRAM_MECHANISMS } from "#core/security/rules/scram.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { makeFirstUser } from "#core/security/requests/first-user.ts"
import { readFirstPassword } from "../../../bin/security/user-password.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { userCredentialOf } from "../../samples/scram-users.ts"
import { untilEffect } from "../../support/until.ts"
import { applyEffects, settle, stateWithTopic } from "../log/log-builders.ts"
import { problemsOf, topologyOf, withChange } from "../regions/topology-document.ts"

beforeEach(() => void vi.stubEnv("ADMIN_PASSWORD", "sesame\n"))
afterEach(() => void vi.unstubAllEnvs())

const ADMIN = { name: "admin", password: "${env:ADMIN_PASSWORD}" }
const textOf = (firstUser, settings = {}) =>
  withChange((document) => Object.assign(document, { security: { firstUser }, settings }))

const cluster = () => {
  const state = stateWithTopic()
  const { rows } = state.security.credentials
  const logs = new LogCollector()
  const start = (onTheWay = Effect.void) => {
    const submit = (command) => Effect.map(onTheWay, () => settle(state, [command])[0])
    const declared = topologyOf(textOf(ADMIN)).security.firstUser!
    const user = { name: declared.name, readPassword: readFirstPassword(declared) }
    const making = makeFirstUser({ state, barrier: Effect.void, submit }, user)
    return Effect.forkChild(Effect.provide(making, logs.layer))
  }
  const store = (user) => {
    const changed = withDecoySecret(rows, [credentialRowOf(userCredentialOf(user))], () => "secret")
    applyEffects(state, [{ kind: "security-changed", table: "credentials", rows: changed }])
  }
  const logsIn = (password) =>
    SCRAM_MECHANISMS.map((mechanism) => {
      const stored = credentialIn(rows, { user: "admin", mechanism })!
      return credentialOf(stored, deriveSaltedPassword(stored, password)).storedKey.equals(stored.storedKey)
    })
  return { rows, logs, start, store, logsIn }
}

/** Hashing a password takes real time on another thread, and the retries wait for the test clock, so both must pass. */
const runUntil = (what: string, condition: () => boolean) =>
  untilEffect(what, Effect.map(TestClock.adjust(1_000), condition))

it.effect("is made by one of several agents, after a failed command was repeated", () =>
  Effect.gen(function* () {
    const { rows, logs, start, logsIn } = cluster()
    let failures = 2
    const flaky = Effect.suspend(() => (failures-- > 0 ? Effect.fail({ message: "away" }) : Effect.void))
    const agents = [yield* start(flaky), yield* start(flaky)]
    yield* runUntil("all agents finish", () => agents.every((agent) => agent.pollUnsafe() !== undefined))
    assert.deepStrictEqual([logsIn("sesame"), rows.size], [[true, true], 3])
    assert.lengthOf(
      logs
        .lines()
        .join()
        .match(/user.first_created/g)!,
      1
    )
    assert.notInclude(logs.lines().join(), "sesame")
  })
)

it.effect("never resets a password", () =>
  Effect.gen(function* () {
    const { start, store, logsIn } = cluster()
    yield* Fiber.join(yield* start())
    for (const mechanism of SCRAM_MECHANISMS) store({ user: "admin", password: "barley", mechanism })
    yield* Fiber.join(yield* start())
    assert.deepStrictEqual(logsIn("barley"), [true, true])
  })
)

it.effect("is not made by a command that arrives after another user was", () =>
  Effect.gen(function* () {
    const { rows, logs, start, store } = cluster()
    const thawed = yield* Deferred.make<void>()
    const agent = yield* start(Deferred.await(thawed))
    yield* runUntil("the command is submitted", () => logs.lines().join().includes("audit.alter_credentials"))
    store({ user: "ann", password: "barley" })
    yield* Deferred.succeed(thawed, undefined)
    yield* Fiber.join(agent)
    assert.deepStrictEqual([...credentialIdsIn(rows)], [{ user: "ann", mechanism: "SCRAM-SHA-256" }])
  })
)

it.effect("says which password is missing", () =>
  Effect.gen(function* () {
    vi.stubEnv("ADMIN_PASSWORD", "")
    const { rows, logs, start } = cluster()
    yield* start()
    yield* runUntil("the problem is logged", () => logs.entries.length > 0)
    assert.match(logs.lines().join(), /user\.first_delayed.*security.firstUser.password: \$\{env:ADMIN_PASSWORD\}/)
    assert.isEmpty(rows)
  })
)

it("is checked with the topology, which shows no password", () => {
  for (const [change, expected] of [
    [{ password: "sesame" }, /^security.firstUser.password: is a secret in plain text(?!.*sesame)/],
    [{ password: undefined }, /^security.firstUser.password: is missing/],
    [{ name: "User:admin" }, /^security.firstUser.name: .*without User:/],
    [{ name: "" }, /^security.firstUser.name: /]
  ] as const) {
    assert.match(problemsOf(textOf({ ...ADMIN, ...change })).join(), expected)
  }
  const warnings = (users) =>
    topologyWarnings(topologyOf(textOf(ADMIN, { "acl.mode": "enforce", "super.users": users }))).join()
  assert.include(warnings("User:ann"), "add User:admin to super.users")
  assert.isEmpty(warnings("User:admin"))
})
