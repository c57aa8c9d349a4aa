/** Checks the HTTP port of a secured deployment, as a client on another machine. */
import { strict as assert } from "node:assert"
import { requestText } from "#backends/http-request.ts"

/** `address` is HOST:PORT. The certificate must be from `ca`, and cover the host. */
export async function checkTokenPort(address: string, token: string, ca: string): Promise<void> {
  const statusOf = async (scheme: string, path: string, bearer?: string): Promise<number> => {
    const headers = bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }
    const options = { headers, ca, agent: false, bytesMax: Infinity }
    return (await requestText(new URL(`${scheme}://${address}${path}`), options)).status
  }
  for (const path of ["/status", "/metrics"]) {
    assert.equal(await statusOf("https", path, token), 200)
    assert.equal(await statusOf("https", path, "wrong"), 401)
    assert.equal(await statusOf("http", path, token), 403)
  }
  assert.equal(await statusOf("http", "/started"), 200)
}
