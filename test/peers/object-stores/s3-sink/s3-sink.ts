/** Starts the HTTPS S3 server for benchmarks in this folder (main.go), as a separate process. */
import { writeFileSync } from "node:fs"
import { type IncomingMessage } from "node:http"
import { get } from "node:https"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { type Certificate } from "../../../samples/certificates.ts"
import { until } from "../../../support/until.ts"
import { eachLine, start, stop } from "../../child-process.ts"
import { buildGoProgram } from "../../go.ts"

/** The successful requests to all buckets, the bytes of their bodies, and the memory that the objects take now. */
export type SinkCounters = Readonly<Record<"puts" | "putBytes" | "gets" | "getBytes" | "storedBytes", number>>

export interface S3Sink extends AsyncDisposable {
  readonly endpoint: string
  readonly readCounters: () => Promise<SinkCounters>
}

/** The server delays each request to a bucket by `delayMs`. */
export async function startS3Sink(
  dir: string,
  identity: Certificate & { readonly ca: string },
  delayMs = 0
): Promise<S3Sink> {
  const [pemFile, logFile] = [join(dir, "s3-sink.pem"), join(dir, "s3-sink.log")]
  writeFileSync(pemFile, `${identity.cert}\n${identity.key}`)
  let printed: string | undefined
  const onStdout = eachLine((line) => (printed = line))
  const running = start(await buildGoProgram("s3-sink", import.meta.dirname), [pemFile, `${delayMs}ms`], {
    logFile,
    onStdout
  })
  const endpoint = await until(`the S3 sink listens (see ${logFile})`, 10_000, () => printed)
  return {
    endpoint,
    readCounters: async () => {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(endpoint, { ca: identity.ca, agent: false, signal: AbortSignal.timeout(10_000) }, resolve).on(
          "error",
          reject
        )
      })
      return (await json(response)) as SinkCounters
    },
    [Symbol.asyncDispose]: () => stop(running)
  }
}
