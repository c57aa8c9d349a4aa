/**
 * Goal: sslmode means what it says: what asks for TLS gets it, and verify-full talks to nobody whom it cannot make sure of.
 * Method: a real server with a certificate for "localhost" that it has signed itself.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Redacted, Schedule } from "effect"
import { type PostgresServer } from "#backends/metadata/postgres/login.ts"
import { inspect } from "#backends/metadata/postgres/inspection.ts"
import { TEST_AUTHORITY } from "../samples/certificates.ts"
import { isInstalled } from "../peers/child-process.ts"
import { POSTGRES_PASSWORD, sql } from "../peers/postgres/postgres.ts"
import { startOwnServer } from "./own-server.ts"
import { serverOf, REGION_CONFIG } from "./postgres-store.ts"

const hasOpenssl = isInstalled("openssl", ["version"])

const encryptedServer = startOwnServer({ tls: "self-signed" })

describe("a server with TLS", () => {
  it.live.skipIf(!hasOpenssl)("is used as sslmode says (needs openssl)", () =>
    Effect.gen(function* () {
      const started = yield* encryptedServer
      const localhost = serverOf(started.url(), { host: "localhost" })
      const look = (change: Partial<PostgresServer>) => inspect({ ...localhost, ...change }, REGION_CONFIG)
      const trusted = { tls: "verify-full", caFile: started.certificateFile } as const
      const asText = { ...trusted, caFile: Redacted.make(readFileSync(started.certificateFile, "utf8")) }
      for (const change of [{ tls: "require" }, { tls: "prefer" }, trusted, asText] as const) {
        assert.equal((yield* look(change)).isEncrypted, true, change.tls)
      }
      assert.equal((yield* look({ tls: "disable" })).isEncrypted, false)

      const unknown = yield* Effect.flip(look({ tls: "verify-full" }))
      assert.equal(unknown.reason, "Misconfigured")
      assert.match(
        unknown.message,
        /the certificate of localhost:\d+ is not trusted \(metadata\.url\): .*sslrootcert=FILE/
      )
      const other = yield* Effect.flip(look({ ...trusted, host: "127.0.0.1" }))
      assert.equal(other.reason, "Misconfigured", "the certificate is of another host")
      assert.match(other.message, /is not trusted/)

      // The authority is made sure of, and not the host.
      const ownAuthority = { caFile: started.certificateFile, host: "127.0.0.1" }
      for (const tls of ["require", "verify-ca"] as const) {
        assert.equal((yield* look({ tls, ...ownAuthority })).isEncrypted, true, tls)
        const stranger = yield* Effect.flip(look({ tls, caFile: "system" }))
        assert.match(stranger.message, /is not trusted/, tls)
      }
    })
  )

  it.live.skipIf(!hasOpenssl)(
    "lets an agent in by its certificate, as the files are at that time (needs openssl)",
    () =>
      Effect.gen(function* () {
        const started = yield* encryptedServer
        const write = (name: string, text: string): string => {
          writeFileSync(join(started.folder, name), text)
          return join(started.folder, name)
        }
        const authority = write("clients.crt", TEST_AUTHORITY.certificate.cert)
        write("data/pg_hba.conf", "hostssl all agent 127.0.0.1/32 cert\n")
        const statements = ["CREATE ROLE agent LOGIN", `ALTER SYSTEM SET ssl_ca_file = '${authority}'`]
        yield* Effect.promise(() => sql(started.url(), ...statements, "SELECT pg_reload_conf()"))
        const look = ({ cert, key }: { readonly cert: string; readonly key: string }) => {
          const files = { certificateFile: write("agent.crt", cert), keyFile: write("agent.key", key) }
          return inspect(serverOf(started.url(), { user: "agent", tls: "require", ...files }), REGION_CONFIG)
        }
        const [own, other] = [TEST_AUTHORITY.sign("agent"), TEST_AUTHORITY.sign("shop")]
        // The server reloads in the background.
        yield* Effect.retry(look(own), { times: 100, schedule: Schedule.spaced(100) })
        for (const [wrong, expected] of [
          [other, /certificate authentication failed/],
          [{ ...own, key: other.key }, /sslcert and sslkey/]
        ] as const) {
          const refused = yield* Effect.flip(look(wrong))
          assert.match(refused.message, expected)
          assert.equal(refused.reason, "Misconfigured")
        }
      })
  )

  it.live.skipIf(!hasOpenssl)("that insists on it for a user, or refuses it, says so itself (needs openssl)", () =>
    Effect.gen(function* () {
      const started = yield* encryptedServer
      const lines = [
        ["hostssl", "picky"],
        ["hostnossl", "plain"],
        ["host", "postgres"]
      ]
      const hba = lines.map(([type, user]) => `${type} all ${user} 127.0.0.1/32 scram-sha-256\n`).join("")
      writeFileSync(join(started.folder, "data", "pg_hba.conf"), hba)
      const users = ["picky", "plain"].map((name) => `CREATE ROLE ${name} LOGIN PASSWORD '${POSTGRES_PASSWORD}'`)
      yield* Effect.promise(() => sql(started.url(), ...users, "SELECT pg_reload_conf()"))
      const look = (user: string, tls: PostgresServer["tls"]) =>
        inspect(serverOf(started.url(), { user, tls }), REGION_CONFIG)
      for (const [user, tls, isEncrypted] of [
        ["picky", "allow", true],
        ["picky", "prefer", true],
        ["plain", "allow", false],
        ["plain", "prefer", false]
      ] as const) {
        assert.equal((yield* look(user, tls)).isEncrypted, isEncrypted, `${user} ${tls}`)
      }
      for (const [user, tls] of [
        ["picky", "disable"],
        ["plain", "require"]
      ] as const) {
        const refused = yield* Effect.flip(look(user, tls))
        assert.equal(refused.reason, "Misconfigured")
        assert.match(refused.message, /denied access to user "\w+" \(metadata\.url\): no pg_hba\.conf entry for host/)
        assert.notInclude(refused.message, POSTGRES_PASSWORD)
      }
    })
  )
})
