/**
 * Goal: users who are made by Kafka's API, by a command, or in the database beside a working sequencer can log in at once in every region.
 * Method: three agents in one process, and the product's own client.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect, Fiber, Latch } from "effect"
import { vi } from "vitest"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { decorated } from "#backends/metadata/store-calls.ts"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { connect } from "#core/client/connection.ts"
import { DescribeUserScramCredentials } from "#core/protocol/api/50-describe-user-scram-credentials.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { onLog } from "../../support/log-collector.ts"
import * as users from "../../../bin/commands/users/users.ts"
import { describedInZooKeeper, setInDatabase, upsertionOf, userCredentialOf } from "../../samples/scram-users.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { startCluster } from "../cluster.ts"

const protocol = "SASL_PLAINTEXT"
const ADMIN = { user: "admin", password: "first" }
const APP = { user: "app", password: "second", mechanism: "SCRAM-SHA-512" }

const logIn = ({ ports }, { user: username, password, mechanism = "SCRAM-SHA-256" }) =>
  Effect.provide(
    connect({
      host: "127.0.0.1",
      port: ports[protocol],
      clientId: "test",
      security: { protocol, sasl: { mechanism, username, password } }
    }),
    TcpConnector.layer
  )

const outcomeOf = (agent, user) =>
  Effect.match(Effect.scoped(logIn(agent, user)), { onSuccess: () => "in", onFailure: ({ reason }) => reason })

/** With an administrator who was made before the first agent started. */
const started = Effect.fnUntraced(function* (settings = {}) {
  const metadata = yield* makeMemoryMetadata
  yield* setInDatabase(metadata, ADMIN)
  const audited = []
  const logger = onLog(({ event, fields }) => {
    if (event === "audit.alter_credentials") audited.push([fields.principal, fields.users])
  })
  const cluster = yield* Effect.provide(startCluster({ metadata, protocols: [protocol], settings }), logger)
  return { ...cluster, audited }
})

it.live("an administrator makes and deletes users, and only an administrator", () =>
  Effect.gen(function* () {
    const { agents, audited } = yield* started({ "acl.mode": "enforce", "super.users": "User:admin" })
    const alter = (client, changes) =>
      Effect.map(
        client.request(AlterUserScramCredentials, 0, { deletions: [], upsertions: [], ...changes }),
        ({ results }) => Object.fromEntries(results.map(({ user, errorCode }) => [user, errorCode]))
      )
    const admin = yield* logIn(agents[0], ADMIN)
    const sound = upsertionOf(APP)
    const wrong = [
      { name: "twice" },
      { name: "twice" },
      { name: "few", iterations: 4_095 },
      { name: "long", mechanism: 1 },
      { name: "odd", mechanism: 3 }
    ]
    const upsertions = [sound, ...wrong.map((changed) => ({ ...sound, ...changed }))]
    assert.deepStrictEqual(yield* alter(admin, { upsertions, deletions: [{ name: "nobody", mechanism: 1 }] }), {
      app: errorCodes.NONE,
      twice: errorCodes.DUPLICATE_RESOURCE,
      few: errorCodes.UNACCEPTABLE_CREDENTIAL,
      long: errorCodes.UNACCEPTABLE_CREDENTIAL,
      odd: errorCodes.UNSUPPORTED_SASL_MECHANISM,
      nobody: errorCodes.RESOURCE_NOT_FOUND
    })
    assert.deepStrictEqual(audited, [["User:admin", ["app"]]])
    const app = yield* logIn(agents[2], { ...APP, mechanism: "PLAIN" })
    assert.deepStrictEqual(yield* alter(app, { deletions: [{ name: "admin", mechanism: 1 }] }), {
      admin: errorCodes.CLUSTER_AUTHORIZATION_FAILED
    })
    const byStranger = users.remove({ name: "admin", bootstrapServer: `127.0.0.1:${agents[1].port}` })
    assert.include((yield* Effect.flip(byStranger)).message, "Alter")
    const { results } = yield* admin.request(DescribeUserScramCredentials, 0, { users: null })
    assert.deepStrictEqual(Object.fromEntries(results.map(({ user, credentialInfos }) => [user, credentialInfos])), {
      admin: [{ mechanism: 1, iterations: 4_096 }],
      app: [{ mechanism: 2, iterations: 4_096 }]
    })
    yield* alter(admin, { deletions: [{ name: "app", mechanism: 2 }] })
    assert.strictEqual(yield* outcomeOf(agents[1], APP), "Denied")
  })
)

it.live(
  "a user is written to the database while the sequencer works, and an import replaces users only if asked",
  ({ onTestFinished }) =>
    Effect.gen(function* () {
      const { agents, metadata, audited } = yield* started()
      const allocate = Effect.delay(agents[1].log.submit({ kind: "allocate-producer-ids" }), 1)
      yield* allocate
      const load = yield* Effect.forkChild(Effect.replicateEffect(allocate, 30))
      yield* setInDatabase(metadata, APP)
      assert.strictEqual(new Set((yield* Fiber.join(load)).map(({ first }) => first)).size, 30)
      for (const agent of agents) assert.strictEqual(yield* outcomeOf(agent, APP), "in")

      let printed = ""
      const output = vi.spyOn(process.stdout, "write").mockImplementation((text, done) => {
        printed += text
        done?.()
      })
      onTestFinished(() => output.mockRestore())
      const ofKafka = { user: "app", password: "third" }
      const credential = userCredentialOf(ofKafka)
      const others = Array.from({ length: 400 }, (_, index) => ({ ...credential, user: `ü${index}` }))
      const path = join(temporaryDirectory(onTestFinished), "users.txt")
      writeFileSync(path, [credential, ...others].map(describedInZooKeeper).join("\n"))
      const flags = { path, bootstrapServer: `127.0.0.1:${agents[1].port}` }
      yield* users.importUsers({ ...flags, replace: true, dryRun: true })
      yield* users.importUsers({ ...flags, replace: false, dryRun: false })
      yield* users.importUsers({ ...flags, replace: true, dryRun: false })
      assert.deepStrictEqual(printed.match(/\d+ created.*/g), [
        "400 created, 1 replaced, 0 unchanged, 0 kept",
        "400 created, 0 replaced, 0 unchanged, 1 kept",
        "0 created, 1 replaced, 400 unchanged, 0 kept"
      ])
      assert.deepStrictEqual(audited.at(-1), ["User:ANONYMOUS", ["app"]])
      assert.deepStrictEqual([yield* outcomeOf(agents[2], ofKafka), yield* outcomeOf(agents[2], APP)], ["in", "Denied"])
    })
)

it.live("known users log in while the database is silent, and nobody else", () =>
  Effect.gen(function* () {
    const store = yield* makeMemoryMetadata
    yield* setInDatabase(store, ADMIN)
    const database = yield* Latch.make(true)
    const metadata = decorated(store, (_, call) => database.whenOpen(call))
    const { agents } = yield* startCluster({ metadata, protocols: [protocol] })
    // An agent without its database may send clients away, who then connect again.
    const verdictOn = (user) => Effect.repeat(outcomeOf(agents[1], user), { while: (outcome) => outcome === "Closed" })
    yield* Effect.acquireRelease(database.close, () => database.open)
    const clients = [ADMIN, { ...ADMIN, mechanism: "PLAIN" }, { ...ADMIN, password: "wrong" }, APP]
    assert.deepStrictEqual(yield* Effect.forEach(clients, verdictOn), ["in", "in", "Denied", "Denied"])
    yield* setInDatabase(store, { ...ADMIN, password: "changed meanwhile" })
    yield* database.open
    yield* agents[1].log.barrier
    assert.strictEqual(yield* verdictOn(ADMIN), "Denied")
  })
)

it.effect("a command does not guess between the database and an agent", () =>
  Effect.gen(function* () {
    const refusal = yield* Effect.flip(users.list({ config: "topology.yaml", bootstrapServer: "127.0.0.1:1" }))
    assert.include(refusal.message, "use only one of the two")
  })
)
