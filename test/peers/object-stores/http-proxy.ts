/**
 * An in-process HTTP proxy, like a corporate one. It tunnels TLS, forwards plain HTTP, and can require authentication.
 */
import { createServer, request as send } from "node:http"
import { connect, type AddressInfo, type Socket } from "node:net"

export interface HttpProxy {
  readonly url: string
  /** `CONNECT host:port` or `PUT http://host:port/path`, in order. */
  readonly seen: Array<string>
  readonly stop: () => Promise<void>
}

/** `login` is `user:password`. The proxy connects to loopback, whichever host a request names. */
export const startHttpProxy = async (login?: string): Promise<HttpProxy> => {
  const seen: Array<string> = []
  const sockets = new Set<Socket>()
  const isKnown = (authorization: string | undefined): boolean =>
    login === undefined || authorization === `Basic ${Buffer.from(login).toString("base64")}`
  const server = createServer((request, response) => {
    seen.push(`${request.method} ${request.url}`)
    if (!isKnown(request.headers["proxy-authorization"])) return void response.writeHead(407).end()
    const { port, pathname, search } = new URL(request.url ?? "")
    const { "proxy-authorization": _, "proxy-connection": __, ...headers } = request.headers
    const forwarded = send({ host: "127.0.0.1", port, path: pathname + search, method: request.method, headers })
    forwarded.on("response", (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers)
      answer.pipe(response)
    })
    forwarded.on("error", () => response.destroy())
    request.pipe(forwarded)
  })
  server.on("connect", (request, client: Socket) => {
    seen.push(`CONNECT ${request.url}`)
    if (!isKnown(request.headers["proxy-authorization"])) {
      return void client.end("HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\n\r\n")
    }
    const store = connect(Number(new URL(`http://${request.url}`).port), "127.0.0.1", () => {
      client.write("HTTP/1.1 200 Connection Established\r\n\r\n")
      store.pipe(client)
      client.pipe(store)
    })
    sockets.add(store)
    for (const [one, other] of [
      [client, store],
      [store, client]
    ] as const) {
      one.on("error", () => other.destroy()).on("close", () => other.destroy())
    }
  })
  server.on("connection", (socket) => sockets.add(socket))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  return {
    url: `http://${login === undefined ? "" : `${login}@`}127.0.0.1:${(server.address() as AddressInfo).port}`,
    seen,
    stop: async () => {
      const closed = new Promise<void>((resolve) => void server.close(() => resolve()))
      for (const socket of sockets) socket.destroy()
      await closed
    }
  }
}
