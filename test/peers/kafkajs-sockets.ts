/** The socket factory that docs/clients.md recommends for kafkajs. */
import net from "node:net"
import tls from "node:tls"
import { type ISocketFactory } from "kafkajs"

/**
 * An ApiVersions request with the correlation id -1, which kafkajs never uses. It has version 2, like the library's own
 * request, because agents recognize kafkajs by its request versions.
 */
const API_VERSIONS = Buffer.from("0000000a00120002ffffffffffff", "hex")

/**
 * The sockets have a timeout, because kafkajs's request timeout does not close an unresponsive connection. They count as
 * connected only after a response, because kafkajs keeps any bootstrap server that accepts connections, even a frozen one.
 */
export const failoverSockets =
  (timeoutMs: number): ISocketFactory =>
  ({ host, port, ssl, onConnect }) => {
    const options = { host, port, timeout: timeoutMs, servername: net.isIP(host) ? undefined : host }
    const socket = ssl ? tls.connect({ ...options, ...ssl }) : net.connect(options)
    const end = socket.end.bind(socket)
    // kafkajs would apply the late events of a socket that it has ended to its replacement.
    socket.end = () => {
      for (const event of ["data", "end", "error", "timeout"]) socket.removeAllListeners(event)
      // The queued writes never finish if the agent is frozen or unreachable.
      setTimeout(() => socket.destroy(), timeoutMs).unref()
      return end(() => socket.destroy()).on("error", () => {})
    }
    // Without an error, kafkajs would wait forever for this connection.
    socket.on("end", () => socket.bytesRead === 0 && socket.emit("error", new Error("closed without a response")))
    socket.write(API_VERSIONS)
    return socket.once("data", onConnect)
  }
