/** Sends one HTTP request to an identity provider or a schema registry. It follows no redirect. */
import http from "node:http"
import https from "node:https"
import { TunnelAgent } from "./proxy-tunnels.ts"

export interface TextResponse {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  readonly text: string
}

/** The global agents have a proxy if NODE_USE_ENV_PROXY is set, so plain HTTP uses the global one. */
export const makeAgent = (url: URL, options: https.AgentOptions = {}): https.Agent | undefined =>
  url.protocol === "http:" ? undefined : new TunnelAgent({ ...options, proxyEnv: https.globalAgent.options.proxyEnv })

interface TextRequest extends https.RequestOptions {
  readonly body?: string | Uint8Array
  readonly bytesMax: number
}

export const requestText = (url: URL, { body, bytesMax, ...options }: TextRequest): Promise<TextResponse> =>
  new Promise((resolve, reject) => {
    const pending = (url.protocol === "http:" ? http : https).request(url, options, (response) => {
      const chunks: Array<Buffer> = []
      let bytes = 0
      response.on("data", (chunk: Buffer) => {
        bytes += chunk.length
        if (bytes <= bytesMax) return void chunks.push(chunk)
        reject(Object.assign(new Error("too long"), { code: `a response above ${bytesMax} bytes` }))
        pending.destroy()
      })
      response.on("error", reject)
      response.on("end", () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text: Buffer.concat(chunks).toString() })
      )
    })
    pending.on("error", reject)
    pending.end(body)
  })

/** The message of an error can quote the peer or a header, so only its code is shown. */
export const errorCodeOf = (cause: unknown): string => (cause as NodeJS.ErrnoException).code ?? (cause as Error).name
