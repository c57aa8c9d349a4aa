/** The socket factory that docs/clients.md recommends for kafkajs. */
import { connect } from "node:net"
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
  ({ host, port, onConnect }) => {
    const socket = connect({ host, port, timeout: timeoutMs })
    socket.write(API_VERSIONS)
    // kafkajs would apply the late events of a half-closed socket to its replacement.
    socket.end = () => socket.destroy()
    // Without an error, kafkajs would wait forever for this connection.
    socket.on("end", () => socket.bytesRead === 0 && socket.destroy(new Error("closed without a response")))
    return socket.once("data", onConnect)
  }
