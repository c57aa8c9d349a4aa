/**
 * Goal: Google's credentials file for AWS works in a task of Fargate, which has no EC2 metadata.
 * Method: one server in this process is the task's source of credentials and Google's STS. The file names it as EC2's metadata
 * too, where it answers 404.
 */
import { createServer } from "node:http"
import { text } from "node:stream/consumers"
import { assert, describe, it, onTestFinished, vi } from "vitest"
import { loadGoogleCredentials } from "#backends/object/gcs/credentials.ts"
import { CloudFault } from "#backends/object/http/fault.ts"
import { PLAIN_ACCESS } from "#backends/object/store-access.ts"
import { listenInTest } from "../../../support/local-server.ts"

const AUDIENCE = "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/aws"
const KEYS = { AccessKeyId: "TASK", SecretAccessKey: "secret", Token: "session", Expiration: "2999-01-01T00:00:00Z" }

const inTask = async (environment: Readonly<Record<string, string | undefined>> = {}) => {
  const exchanges: Array<URLSearchParams> = []
  const answers: Readonly<Record<string, object>> = {
    "/task": KEYS,
    "/token": { access_token: "federated", token_type: "Bearer", expires_in: 3_600 }
  }
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      if (request.url === "/token") exchanges.push(new URLSearchParams(body))
      const answer = answers[request.url!]
      response.writeHead(answer === undefined ? 404 : 200, { "content-type": "application/json" })
      response.end(JSON.stringify(answer ?? {}))
    })
  })
  onTestFinished(() => void vi.unstubAllEnvs())
  const origin = `http://127.0.0.1:${await listenInTest(server)}`
  for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) vi.stubEnv(name, undefined)
  const variables = {
    AWS_REGION: "eu-west-1",
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/task`,
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: "/dev/null",
    AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
    ...environment
  }
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value)
  const json = JSON.stringify({
    type: "external_account",
    audience: AUDIENCE,
    subject_token_type: "urn:ietf:params:aws:token-type:aws4_request",
    token_url: `${origin}/token`,
    credential_source: {
      environment_id: "aws1",
      region_url: `${origin}/ec2/zone`,
      url: `${origin}/ec2/credentials`,
      regional_cred_verification_url: "https://sts.{region}.amazonaws.com?Action=GetCallerIdentity&Version=2011-06-15"
    }
  })
  return { exchanges, authorize: await loadGoogleCredentials({ ...PLAIN_ACCESS, credentials: { json } }) }
}

describe("Google's credentials for a role of AWS", () => {
  it("give one token for a request to the own region's STS that the task's role has signed", async () => {
    const { authorize, exchanges } = await inTask()
    assert.strictEqual((await authorize())["authorization"], "Bearer federated")
    await authorize()
    assert.deepStrictEqual(
      exchanges.map((form) => form.get("audience")),
      [AUDIENCE]
    )
    const signed = JSON.parse(decodeURIComponent(exchanges[0]!.get("subject_token")!)) as {
      readonly url: string
      readonly headers: ReadonlyArray<{ readonly key: string; readonly value: string }>
    }
    const headers = new Map(signed.headers.map(({ key, value }) => [key, value]))
    assert.match(signed.url, /^https:\/\/sts\.eu-west-1\.amazonaws\.com\/?\?Action=GetCallerIdentity/)
    assert.match(headers.get("authorization")!, /^AWS4-HMAC-SHA256 Credential=TASK\/\d{8}\/eu-west-1\/sts\//)
    assert.strictEqual(headers.get("x-amz-security-token"), "session")
  })

  it.each([
    ["no role", { AWS_CONTAINER_CREDENTIALS_FULL_URI: undefined }, /no AWS credentials .*the role that Google trusts/],
    ["no region", { AWS_REGION: undefined }, /set AWS_REGION/]
  ])("say what to do with %s", async (_, environment, expected) => {
    const { authorize, exchanges } = await inTask(environment)
    const error: unknown = await authorize().catch((thrown: unknown) => thrown)
    assert.instanceOf(error, CloudFault)
    assert.match(error.message, expected)
    assert.isEmpty(exchanges)
  })
})
