/** Reads the /metrics of running agents. It needs no metrics database, so it works on any cluster. */
import { getCACertificates } from "node:tls"
import { Effect } from "effect"
import { errorCodeOf, makeAgent, requestText } from "#backends/http-request.ts"
import { isLoopback } from "#core/model/host.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { needsHttpTls } from "#regions/topology/exposure.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { computeLoad, type Measured, parseSamples, type Reading } from "#reports/cost/measured-load.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { readSecrets } from "../../security/agent-credentials.ts"
import { readPem } from "../../security/certificate-files.ts"

interface Access {
  readonly token?: string | undefined
  /** The CA that is trusted in addition to Node's. */
  readonly ca?: string | undefined
}

/** Measures the load of the agents in `--from`, with the token and the CA of their topology. */
export const measureAgents = Effect.fnUntraced(function* (
  written: string,
  seconds: number,
  topology: Pick<Topology, "security" | "settings">
): Effect.fn.Return<Measured, CommandFailed> {
  const urls = parseAddresses(written, needsHttpTls(topology))
  if (typeof urls === "string") return yield* invalid(`--from ${urls}`)
  const { httpToken, tls } = topology.security
  const [token] = httpToken === undefined ? [] : yield* readSecrets(httpToken)
  if (tls?.issuesFor === undefined || !urls.some((url) => url.startsWith("https:")))
    return yield* measure(urls, seconds, { token })
  const issuer = { field: `${tls.field}.issuer.certificate`, written: tls.certificate, directory: tls.directory }
  const { text: ca } = yield* Effect.mapError(readPem(issuer), invalid)
  return yield* measure(urls, seconds, { token, ca })
})

/**
 * Returns the /metrics URLs for the value of `--from`, or an error message. With `needsTls`, every address beyond loopback
 * uses TLS whatever its scheme, because the agent would refuse the token only after it has been exposed.
 */
export const parseAddresses = (written: string, needsTls = false): OrProblem<ReadonlyArray<string>> => {
  const parts = written.split(",").map((part) => part.trim())
  if (parts.length > programLimits.costAgentsMax) return `has more than ${programLimits.costAgentsMax} addresses`
  const urls = parts.map((part) => {
    const url = URL.parse(/^https?:\/\//.test(part) ? part : `http://${part}`)
    if (part === "" || url === null || url.hostname === "") return undefined
    if (url.pathname === "/") url.pathname = "/metrics"
    if (needsTls && !isLoopback(url.hostname)) url.protocol = "https:"
    return url.href
  })
  const wrong = parts[urls.indexOf(undefined)]
  if (wrong !== undefined)
    return `${JSON.stringify(wrong)} is not an address: write http://host:8080, and separate several with commas`
  if (new Set(urls).size < urls.length) return "has a duplicate address, whose load would be counted twice"
  return urls.filter((url) => url !== undefined)
}

export const measure = Effect.fnUntraced(function* (
  urls: ReadonlyArray<string>,
  seconds: number,
  access: Access = {}
): Effect.fn.Return<Measured, CommandFailed> {
  const readAll = Effect.forEach(urls, (url) => readMetrics(new URL(url), access), { concurrency: 16 })
  const before = yield* readAll
  yield* Effect.sleep(seconds * 1_000)
  const after = yield* readAll
  const measured = computeLoad(before, after)
  return typeof measured === "string" ? yield* failed(measured) : measured
})

const readMetrics = Effect.fnUntraced(function* (
  url: URL,
  { token, ca }: Access
): Effect.fn.Return<Reading, CommandFailed> {
  const refusal = (why: string): CommandFailed => invalid(`--from: cannot read the metrics of ${url.href}: ${why}`)
  const trust = ca === undefined ? {} : { ca: [ca, ...getCACertificates()], allowPartialTrustChain: true }
  const request = {
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    // A proxy must not get a token that is meant for loopback.
    agent: makeAgent(url, trust) ?? (isLoopback(url.hostname) ? false : undefined),
    signal: AbortSignal.timeout(programLimits.costRequestMs),
    bytesMax: programLimits.costResponseBytesMax
  }
  const { status, text } = yield* Effect.tryPromise({
    try: () => requestText(url, request),
    catch: (error) => {
      const code = request.signal.aborted ? "timeout" : errorCodeOf(error)
      return refusal(
        `${code}; ${/CERT|VERIFY/.test(code) ? CERTIFICATE_ADVICE : "give the HTTP addresses of running agents"}`
      )
    }
  })
  if (status === 401) return yield* refusal("it requires a token that is not in security.http.token of --config")
  if (status === 307 || status === 403) return yield* refusal(`it responds with status ${status}: try https://`)
  if (status !== 200)
    return yield* refusal(`it responds with status ${status}: give the HTTP addresses of running agents`)
  return { url: url.href, atMs: performance.now(), samples: parseSamples(text) }
})

const CERTIFICATE_ADVICE =
  "use a host that the agent's certificate covers, and set NODE_EXTRA_CA_CERTS to the file of its CA"
