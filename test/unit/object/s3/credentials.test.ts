/**
 * Goal: credentials that must be fetched and do not come are an error within minutes, and not whenever a dead connection ends.
 * Method: the SDK's own default chain, with a token server that takes requests and never answers, or a command that hangs; timers
 * that the test moves.
 */
import { createServer } from "node:http"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { GetObjectCommand } from "@aws-sdk/client-s3"
import { assert, describe, it, vi } from "@effect/vitest"
import { connect } from "#backends/object/s3/client.ts"
import { PLAIN_ACCESS } from "#backends/object/store-access.ts"
import { limits } from "#core/model/limits.ts"
import { listenInTest } from "../../../support/local-server.ts"
import { temporaryDirectory, temporaryFile } from "../../bin/temporary-directory.ts"

/** Of the event loop: for what happens on sockets. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe("credentials of a token server that hangs", () => {
  it("fail the call that waits for them, and the next one asks again", async ({ onTestFinished }) => {
    let asked = 0
    const port = await listenInTest(createServer(() => void asked++))
    vi.stubEnv("AWS_ACCESS_KEY_ID", undefined)
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", undefined)
    vi.stubEnv("AWS_PROFILE", undefined)
    vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", temporaryFile("token"))
    vi.stubEnv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/agent")
    vi.stubEnv("AWS_ENDPOINT_URL_STS", `http://127.0.0.1:${port}`)
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] })
    const options = { bucket: "logs", region: "us-east-1", endpoint: "http://127.0.0.1:1", pathStyle: true }
    const { client } = connect({ ...options, isExpress: false, credentials: undefined })
    onTestFinished(() => {
      vi.useRealTimers()
      vi.unstubAllEnvs()
      client.destroy()
    })
    for (let call = 0; call < 2; call++) {
      let outcome = "none"
      client.send(new GetObjectCommand({ Bucket: "logs", Key: "a" })).then(
        () => (outcome = "answered"),
        (error: Error) => (outcome = error.name)
      )
      const before = asked
      while (asked === before) await turn()
      // The SDK asks a token server up to three times, with pauses.
      for (let waitedMs = 0; outcome === "none" && waitedMs < 4 * limits.putStuckMs; waitedMs += 1_000) {
        await vi.advanceTimersByTimeAsync(1_000)
        await turn()
      }
      assert.strictEqual(outcome, "TimeoutError")
    }
  })
})

describe("credentials of a command that hangs", () => {
  const role = "arn:aws:iam::123456789012:role/agent"
  const sources = { environment: {}, topology: { profile: "keys" }, "topology, for a role": { profile: "keys", role } }
  for (const [source, credentials] of Object.entries(sources)) {
    it(`fail the calls that wait for them, and the next one starts it again: profile of the ${source}`, async ({
      onTestFinished
    }) => {
      const directory = temporaryDirectory(onTestFinished)
      const [hung, config] = [join(directory, "hung"), join(directory, "config")]
      const keys = JSON.stringify({ Version: 1, AccessKeyId: "AK", SecretAccessKey: "secret" })
      const script = `if [ -e ${hung} ]; then echo '${keys}'; else echo $$ > ${hung}; exec sleep 300; fi\n`
      writeFileSync(join(directory, "command"), script)
      writeFileSync(config, `[profile keys]\ncredential_process = sh ${join(directory, "command")}\n`)
      vi.stubEnv("AWS_ACCESS_KEY_ID", undefined)
      vi.stubEnv("AWS_SECRET_ACCESS_KEY", undefined)
      vi.stubEnv("AWS_CONFIG_FILE", config)
      vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", join(directory, "none"))
      vi.stubEnv("AWS_PROFILE", source === "environment" ? "keys" : undefined)
      vi.stubEnv("AWS_ENDPOINT_URL_STS", "http://127.0.0.1:1")
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] })
      const { client } = connect({
        bucket: "logs",
        region: "us-east-1",
        endpoint: "http://127.0.0.1:1",
        pathStyle: true,
        isExpress: false,
        credentials: undefined,
        access: { ...PLAIN_ACCESS, credentials }
      })
      onTestFinished(() => {
        vi.useRealTimers()
        vi.unstubAllEnvs()
        client.destroy()
        process.kill(Number(readFileSync(hung, "utf8")))
      })
      const outcomes: Array<string> = []
      const ask = (): void =>
        void client.send(new GetObjectCommand({ Bucket: "logs", Key: "a" })).catch((error: Error) => {
          outcomes.push("code" in error ? String(error.code) : error.name)
        })
      ask()
      ask()
      while (!existsSync(hung) || readFileSync(hung, "utf8") === "") await turn()
      await vi.advanceTimersByTimeAsync(limits.putStuckMs)
      for (let turns = 0; outcomes.length < 2 && turns < 1_000; turns++) await turn()
      assert.deepStrictEqual(outcomes, ["ETIMEDOUT", "ETIMEDOUT"])
      ask()
      // The SDK asks for a role up to three times, with pauses.
      for (; outcomes.length < 3; await turn()) await vi.advanceTimersByTimeAsync(10)
      // It has keys, and nobody listens there.
      assert.strictEqual(outcomes[2], "ECONNREFUSED")
    })
  }
})
