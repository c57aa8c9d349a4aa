import { once } from "node:events"
import { readFileSync } from "node:fs"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { text } from "node:stream/consumers"
import { assert, describe, it, onTestFinished, vi } from "vitest"
import { clientOfRequest } from "#core/model/client-libraries.ts"
import { failoverSockets } from "../../peers/kafkajs-sockets.ts"

const API_VERSION_POSITION = 6
const TIMEOUT_MS = 3_600_000

/** Connects to a server that has received the socket's request, and has not responded. */
async function connect(ssl?: object) {
  const server = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1")
  await once(server, "listening")
  const { port } = server.address() as AddressInfo
  const onConnect = vi.fn()
  const socket = failoverSockets(TIMEOUT_MS)({ host: "127.0.0.1", port, ssl: ssl!, onConnect })
  const [agent] = (await once(server, "connection")) as [Socket]
  onTestFinished(() => {
    socket.destroy()
    agent.destroy()
    server.close()
  })
  const [request] = (await once(agent, "data")) as [Buffer]
  return { socket, agent, request, onConnect }
}

describe("the recommended socket for kafkajs", () => {
  it("counts as connected only after a response", async () => {
    const { socket, agent, onConnect } = await connect()
    assert.lengthOf(onConnect.mock.calls, 0)
    agent.write("response")
    await once(socket, "data")
    assert.lengthOf(onConnect.mock.calls, 1)
  })

  it("fails if the agent closes it without a response", async () => {
    const { socket, agent } = await connect()
    agent.end()
    assert.match(String(await once(socket, "close").catch(String)), /closed without a response/)
  })

  it("sends its queued writes when it is ended, and then closes without waiting for the agent", async () => {
    const { socket, agent } = await connect()
    socket.cork()
    socket.write("records")
    socket.end()
    const [received] = await Promise.all([text(agent), once(socket, "close")])
    assert.equal(received, "records")
  })

  it("closes after its timeout if it is ended during a TLS handshake that never finishes", async () => {
    const { socket } = await connect({})
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    socket.end()
    vi.advanceTimersByTime(TIMEOUT_MS)
    assert.isTrue(socket.destroyed)
  })

  it.each(["data", "end", "error", "timeout"])("hides a late %s event from kafkajs", async (event) => {
    const { socket } = await connect()
    const listener = vi.fn()
    socket.on(event, listener).end().emit(event)
    assert.lengthOf(listener.mock.calls, 0)
  })

  it("sends a request by which agents recognize kafkajs", async () => {
    const { request } = await connect()
    assert.equal(clientOfRequest("ApiVersions", request.readInt16BE(API_VERSION_POSITION)).library, "kafkajs")
  })

  it("has the same code as the manual", () => {
    const read = (path: string) => readFileSync(new URL(path, import.meta.url), "utf8")
    const [source, manual] = [read("../../peers/kafkajs-sockets.ts"), read("../../../docs/clients.md")]
    for (const part of [/const API_VERSIONS.*/, /\(\{ host, port.*/s]) assert.include(manual, part.exec(source)![0])
  })
})
