/**
 * Goal: `dual-stack=true` leads to AWS's endpoints with IPv6, by IPv6 first. Method: the SDK's client as the adapter makes
 * it, stopped before it sends; names resolve to this machine.
 */
import dns from "node:dns"
import net from "node:net"
import { CreateSessionCommand, GetObjectCommand, type S3Client } from "@aws-sdk/client-s3"
import { assert, describe, it, onTestFinished, vi } from "vitest"
import { connect, failureOf } from "#backends/object/s3/client.ts"
import { parseStoreUrl } from "#regions/topology/store-url.ts"
import { until } from "../../../support/until.ts"

const clientOf = (url: string) => {
  const location = parseStoreUrl(url)
  if (typeof location === "string" || location.kind === "gcs" || location.kind === "azure") assert.fail(url)
  const { client } = connect({
    ...location,
    region: location.region,
    endpoint: location.endpoint,
    pathStyle: location.endpoint !== undefined,
    isExpress: location.kind === "s3-express",
    credentials: { accessKeyId: "id", secretAccessKey: "secret" }
  })
  onTestFinished(() => client.destroy())
  return { client, location }
}

/** Sends a request with an abort signal, as the adapter does, and returns its failure. */
const get = (client: S3Client) =>
  client
    .send(new GetObjectCommand({ Bucket: "logs", Key: "a" }), { abortSignal: new AbortController().signal })
    .catch(failureOf)

const hostOf = async (url: string): Promise<string> => {
  const { client, location } = clientOf(url)
  client.middlewareStack.add(
    () => (args) => Promise.reject(new Error((args.request as { readonly hostname: string }).hostname)),
    { step: "build", priority: "high" }
  )
  const sent =
    location.kind === "s3"
      ? client.send(new GetObjectCommand({ Bucket: location.bucket, Key: "a" }))
      : client.send(new CreateSessionCommand({ Bucket: location.bucket }))
  return await sent.then(
    () => "answered",
    (error: Error) => error.message
  )
}

describe("a bucket with dual-stack=true", () => {
  it.each([
    ["s3://logs?region=eu-west-1", "logs.s3.eu-west-1.amazonaws.com"],
    ["s3://logs?region=eu-west-1&dual-stack=false", "logs.s3.eu-west-1.amazonaws.com"],
    ["s3://logs?region=eu-west-1&dual-stack=true", "logs.s3.dualstack.eu-west-1.amazonaws.com"],
    [
      "s3://logs--use1-az4--x-s3?dual-stack=true",
      "logs--use1-az4--x-s3.s3express-use1-az4.dualstack.us-east-1.amazonaws.com"
    ]
  ])("%s is at %s", async (url, host) => assert.strictEqual(await hostOf(url), host))

  it("is refused with an endpoint, and with another word than true or false", () => {
    assert.match(parseStoreUrl("s3://logs?dual-stack=true&endpoint=http://a:1") as string, /both .*: leave one out/)
    assert.match(parseStoreUrl("s3://logs?dual-stack=yes") as string, /write dual-stack=true or dual-stack=false/)
  })

  it("asks for IPv6 first, and waits for it beyond a SYN that is sent again", async () => {
    const location = { bucket: "logs", region: "eu-west-1", endpoint: undefined, pathStyle: false, isExpress: false }
    const { client } = connect({
      ...location,
      dualStack: true,
      credentials: { accessKeyId: "id", secretAccessKey: "a" }
    })
    // The lookup never completes, so no packet is sent.
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(() => {})
    const connects = vi.spyOn(net.Socket.prototype, "connect")
    onTestFinished(() => void vi.restoreAllMocks())
    const sent = get(client)
    await until("the name is looked up", () => lookup.mock.calls.length > 0)
    client.destroy()
    assert.deepInclude(await sent, { code: "ConnectionClosed", phase: "connect" })
    assert.deepInclude(lookup.mock.calls[0]![1], { all: true, order: "ipv6first" })
    const options = connects.mock.calls[0]![0] as unknown as net.TcpNetConnectOpts
    assert.isAbove(options.autoSelectFamilyAttemptTimeout!, 1_300)
  })

  it("says why, and that nothing was sent, where no address takes the connection", async () => {
    const { client } = clientOf("s3://logs?region=eu-west-1&endpoint=http://localhost:1")
    const addresses = ["127.0.0.1", "::1"].map((address) => ({ address, family: net.isIP(address) }))
    const answer = (_host: string, _options: unknown, done: (error: null, all: unknown) => void) =>
      void setImmediate(done, null, addresses)
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(answer as never)
    onTestFinished(() => lookup.mockRestore())
    const failure = await get(client)
    assert.deepInclude(failure, { code: "ECONNREFUSED", phase: "connect", message: "connect ECONNREFUSED 127.0.0.1:1" })
  })
})
