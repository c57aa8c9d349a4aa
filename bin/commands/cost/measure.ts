/** Reads the /metrics of running agents for `meridian cost`. It needs no metrics database, so it works on any cluster. */
import { Effect } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { computeLoad, type Measured, parseSamples, type Reading } from "#replication/cost/measured-load.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"

/** Returns the /metrics URLs for the value of `--from`, or an error message. */
export const parseAddresses = (written: string): OrProblem<ReadonlyArray<string>> => {
  const parts = written.split(",").map((part) => part.trim())
  if (parts.length > programLimits.costAgentsMax) return `has more than ${programLimits.costAgentsMax} addresses`
  const urls = parts.map((part) => {
    const url = URL.parse(/^https?:\/\//.test(part) ? part : `http://${part}`)
    if (part === "" || url === null || url.hostname === "") return undefined
    if (url.pathname === "/") url.pathname = "/metrics"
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
  token?: string
): Effect.fn.Return<Measured, CommandFailed> {
  const before = yield* readAll(urls, token)
  yield* Effect.sleep(seconds * 1_000)
  const after = yield* readAll(urls, token)
  const measured = computeLoad(before, after)
  return typeof measured === "string" ? yield* failed(measured) : measured
})

const readAll = (
  urls: ReadonlyArray<string>,
  token: string | undefined
): Effect.Effect<ReadonlyArray<Reading>, CommandFailed> =>
  Effect.forEach(urls, (url) => readMetrics(url, token), { concurrency: 16 })

const readMetrics = (url: string, token: string | undefined): Effect.Effect<Reading, CommandFailed> =>
  Effect.tryPromise({
    try: async () => {
      const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
      const response = await fetch(url, { headers, signal: AbortSignal.timeout(programLimits.costRequestMs) })
      if (response.status === 401) throw new Error("it requires a token that is not in security.http.token of --config")
      if (!response.ok) throw new Error(`it responds with status ${response.status}`)
      return { url, atMs: performance.now(), samples: parseSamples(await readLimitedText(response)) }
    },
    catch: (error) => {
      const cause = error instanceof Error && error.cause !== undefined ? error.cause : error
      const why = (cause as NodeJS.ErrnoException).code ?? causeText(cause)
      return invalid(`--from: cannot read the metrics of ${url}: ${why}; give the HTTP addresses of running agents`)
    }
  })

const readLimitedText = async (response: Response): Promise<string> => {
  const chunks: Array<Uint8Array> = []
  let bytes = 0
  for await (const chunk of response.body ?? []) {
    bytes += chunk.length
    if (bytes > programLimits.costResponseBytesMax)
      throw new Error(`its response is longer than ${programLimits.costResponseBytesMax} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString("utf8")
}
