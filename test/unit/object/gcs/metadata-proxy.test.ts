/**
 * Goal: the lookup of a machine's Google credentials never connects to a proxy, where the SDK would leak its sockets.
 * Method: a metadata service and a silent proxy, both on loopback.
 */
import { once } from "node:events"
import * as http from "node:http"
import { createServer, type Server } from "node:net"
import { gcpMetadata } from "google-auth-library"
import { afterEach, assert, beforeEach, it, onTestFinished, vi } from "vitest"
import { bypassProxyForMetadata, loadGoogleCredentials } from "#backends/object/gcs/credentials.ts"
import { listenInTest } from "../../../support/local-server.ts"
import { temporaryDirectory } from "../../bin/temporary-directory.ts"

const CLEARED = [
  "GCE_METADATA_IP",
  "GCE_METADATA_HOST",
  "METADATA_SERVER_DETECTION",
  "GOOGLE_APPLICATION_CREDENTIALS",
  "google_application_credentials",
  "CLOUDSDK_CONFIG",
  "NO_PROXY",
  "no_proxy"
]

beforeEach(() => CLEARED.forEach((name) => vi.stubEnv(name, undefined)))
afterEach(() => void vi.unstubAllEnvs())

const listen = async (server: Server): Promise<string> => `127.0.0.1:${await listenInTest(server)}`

it("gets the machine's token without the environment's proxy", async () => {
  const proxy = createServer()
  const service = http.createServer((_, response) => {
    response.writeHead(200, { "metadata-flavor": "Google" })
    response.end(JSON.stringify({ access_token: "machine", expires_in: 3_600 }))
  })
  vi.stubEnv("HOME", temporaryDirectory())
  vi.stubEnv("HTTPS_PROXY", `http://${await listen(proxy)}`)
  vi.stubEnv("GCE_METADATA_HOST", await listen(service))
  onTestFinished(gcpMetadata.resetIsAvailableCache)
  const authorize = await loadGoogleCredentials()
  const proxied = once(proxy, "connection").then(() => "the proxy got a connection")
  assert.deepEqual(await Promise.race([authorize(), proxied]), { authorization: "Bearer machine" })
})

it("exempts the SDK's default addresses once, and keeps the operator's exemptions", () => {
  vi.stubEnv("NO_PROXY", ".example")
  bypassProxyForMetadata()
  bypassProxyForMetadata()
  assert.equal(process.env.NO_PROXY, `.example,${gcpMetadata.HOST_ADDRESS},${gcpMetadata.SECONDARY_HOST_ADDRESS}`)
  assert.equal(process.env.no_proxy, ".example")
})
