/**
 * Goal: tokens and keys come from where they are kept, are fetched no more often than needed, and no error names a secret.
 * Method: files, and an identity provider on loopback.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import { awsKeys } from "#backends/logins/aws-keys.ts"
import { makeOidcTokenSource } from "#backends/logins/oidc-token.ts"
import { readTokenFile } from "#backends/logins/token-file.ts"
import { listenInScope } from "../../support/local-server.ts"

let dir: string
beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), "meridian-logins-"))
})
afterAll(() => rmSync(dir, { recursive: true, force: true }))

describe("a token file", () => {
  it.live("is read for each login, and named where it cannot be", () =>
    Effect.gen(function* () {
      const path = join(dir, "token")
      const token = readTokenFile(path)
      assert.match((yield* Effect.flip(token)).message, /token file .*token cannot be read: ENOENT/)
      for (const value of ["first", "second"]) {
        writeFileSync(path, `${value}\n`)
        assert.deepStrictEqual(yield* token, { value })
      }
      writeFileSync(path, "\n")
      assert.match((yield* Effect.flip(token)).message, /is empty/)
    })
  )
})

describe("an identity provider", () => {
  interface Asked {
    readonly authorization: string | undefined
    readonly body: string
  }

  const provider = (answer: (asked: number, response: ServerResponse) => void) =>
    Effect.gen(function* () {
      const asked: Array<Asked> = []
      const serve = (request: IncomingMessage, response: ServerResponse) => {
        const chunks: Array<Buffer> = []
        request.on("data", (chunk: Buffer) => chunks.push(chunk))
        request.on("end", () => {
          asked.push({ authorization: request.headers.authorization, body: Buffer.concat(chunks).toString() })
          answer(asked.length, response)
        })
      }
      const tokenUrl = `http://127.0.0.1:${yield* listenInScope(createServer(serve))}/token`
      const client = { tokenUrl, clientId: "mirror", clientSecret: "a:b c", scope: "kafka" }
      return { asked, token: makeOidcTokenSource(client) }
    })

  it.live("is asked once for all logins while a token is fresh", () =>
    Effect.gen(function* () {
      const { asked, token } = yield* provider((count, response) =>
        response.end(JSON.stringify({ access_token: `token-${count}`, expires_in: count === 1 ? 0 : 3_600 }))
      )
      assert.deepStrictEqual(yield* token, { value: "token-1" })
      const both = yield* Effect.all([token, token], { concurrency: 2 })
      assert.include(both, yield* token)
      assert.strictEqual(asked.at(-1)!.body, "grant_type=client_credentials&scope=kafka")
      assert.strictEqual(asked[0]!.authorization, `Basic ${Buffer.from("mirror:a%3Ab+c").toString("base64")}`)
      assert.strictEqual(asked.length, 2)
    }).pipe(Effect.scoped)
  )

  it.live("that refuses is named with its reason, and asked again", () =>
    Effect.gen(function* () {
      const { token } = yield* provider((count, response) => {
        // The first login tries both forms of the secret.
        if (count <= 2) response.statusCode = 401
        response.end(count <= 2 ? '{"error":"invalid_client"}' : '{"access_token":"t"}')
      })
      const { message } = yield* Effect.flip(token)
      assert.match(message, /127\.0\.0\.1:\d+ did not issue a token: HTTP 401, invalid_client/)
      assert.notInclude(message, "a:b c")
      assert.deepStrictEqual(yield* token, { value: "t" })
    }).pipe(Effect.scoped)
  )
})

it.live("AWS keys come from the profile that is named", () =>
  Effect.gen(function* () {
    const file = join(dir, "credentials")
    writeFileSync(file, "[mirror]\naws_access_key_id = AKID\naws_secret_access_key = secret\n")
    vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", file)
    vi.stubEnv("AWS_CONFIG_FILE", join(dir, "none"))
    const keys = yield* awsKeys({ profile: "mirror" })
    assert.deepStrictEqual(keys, { accessKeyId: "AKID", secretAccessKey: "secret", sessionToken: undefined })
    assert.match((yield* Effect.flip(awsKeys({ profile: "nobody" }))).message, /^no AWS credentials were found/)
  }).pipe(Effect.ensuring(Effect.sync(() => vi.unstubAllEnvs())))
)
