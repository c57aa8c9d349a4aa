/**
 * An emulated AWS account in a moto server, behind a proxy that can fail the APIs of one region. It uses fixed ports,
 * so it needs an isolated network (own-network.ts).
 */
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http"
import { createServer as createTlsServer } from "node:https"
import { join } from "node:path"
import { type Certificate } from "../../samples/certificates.ts"
import { until } from "../../support/until.ts"
import { run, start } from "../child-process.ts"
import { installPythonPackages } from "../python-packages.ts"

const [motoPort, proxyPort] = [5000, 5001]
const deadlineMs = 120_000

export const ACCOUNT = "123456789012"

export const installMoto = (): Promise<string> => installPythonPackages("moto", ["moto[server]==5.2.7"])

export interface Account {
  /** Environment variables that point Terraform and the SDKs at this account. */
  readonly env: Readonly<Record<string, string>>
  /**
   * Calls a JSON API, such as the target `AmazonEC2ContainerServiceV20141113.DescribeServices` of the service `ecs`.
   */
  readonly call: (region: string, service: string, target: string, input: object) => Promise<any>
  /** Starts to reject requests that are signed for this region. Returns the number rejected since the previous call. */
  readonly refuse: (region: string | undefined) => number
  /** Serves `BUCKET.s3.dualstack.REGION.amazonaws.com` on port 443. */
  readonly serveBuckets: (certificate: Certificate) => void
  /** Lists all created resources as "SERVICE NAME". */
  readonly resources: (regions: readonly string[]) => Promise<readonly string[]>
}

/** `packages` is the result of `installMoto`. */
export async function startMoto(packages: string, logFile: string): Promise<Account> {
  const proxy = `http://127.0.0.1:${proxyPort}`
  // S3 Control prefixes the host name with the account id, so its requests reach moto only through an HTTP proxy.
  const env = { AWS_ENDPOINT_URL: proxy, HTTP_PROXY: proxy, AWS_ACCESS_KEY_ID: "test", AWS_SECRET_ACCESS_KEY: "test" }
  const options = { PYTHONPATH: packages, MOTO_EC2_LOAD_DEFAULT_AMIS: "false", MOTO_IAM_LOAD_MANAGED_POLICIES: "true" }
  start("python3", [join(import.meta.dirname, "server.py"), String(motoPort)], { logFile, env: options })
  await until("moto answers", deadlineMs, () =>
    fetch(`http://127.0.0.1:${motoPort}/moto-api/`).then(
      ({ ok }) => ok,
      () => false
    )
  )
  let dead: string | undefined
  let refused = 0
  createServer((asked, answer) => {
    const [, region] = /Credential=[^/]*\/\d+\/([^/]+)\//.exec(asked.headers.authorization ?? "") ?? []
    if (region === undefined || region !== dead) return forward(asked, answer, asked.url!, asked.headers.host!)
    refused++
    // The status is 403, because clients would retry a 503 for an hour.
    answer.writeHead(403).end()
  }).listen(proxyPort, "127.0.0.1")
  return {
    env,
    call: async (region, service, target, input) => {
      const headers = {
        authorization: `AWS4-HMAC-SHA256 Credential=test/20260101/${region}/${service}/aws4_request, Signature=0`,
        "content-type": "application/x-amz-json-1.1",
        "x-amz-target": target
      }
      const answer = await fetch(proxy, { method: "POST", headers, body: JSON.stringify(input) })
      if (!answer.ok) throw new Error(`${target} in ${region}: ${answer.status} ${await answer.text()}`)
      return await answer.json()
    },
    refuse: (region) => {
      const before = refused
      ;[dead, refused] = [region, 0]
      return before
    },
    serveBuckets: (certificate) =>
      void createTlsServer(certificate, (asked, answer) =>
        forward(asked, answer, `/${asked.headers.host!.split(".")[0]}${asked.url!}`, `127.0.0.1:${motoPort}`)
      ).listen(443),
    resources: async (regions) => {
      const args = [join(import.meta.dirname, "resources.py"), ...regions]
      const { stdout } = await run("python3", args, { deadlineMs, env: { ...env, PYTHONPATH: packages } })
      return stdout.toString().trim().split("\n").toSorted()
    }
  }
}

function forward(asked: IncomingMessage, answer: ServerResponse, path: string, host: string): void {
  const options = { host: "127.0.0.1", port: motoPort, method: asked.method, path, agent: false }
  const onward = request({ ...options, headers: { ...asked.headers, host } }, (answered) =>
    answered.pipe(answer.writeHead(answered.statusCode!, answered.headers))
  )
  onward.on("error", () => answer.destroy())
  asked.pipe(onward)
}
