/**
 * The messages of a TLS connection that runs on a worker thread. thread-transport.ts is the main thread's side, and
 * connection-service.ts is the thread's side. This is how a large request and its response travel:
 *
 *     main thread                          worker thread
 *     ConnectionRequest              ─▶    runs the handshake
 *                                    ◀─    secured
 *                                    ◀─    received (a copy of the frame's first bytes, `isWaiting`)
 *     read (the rest of the frame)   ─▶    decrypts into that buffer
 *                                    ◀─    received (`filledBytes`, and the first bytes of the next frame)
 *     write                          ─▶    encrypts from shared memory
 *                                    ◀─    sent
 *
 * A small request needs only one `received`. The channel ends when the socket has closed.
 */
import type { MessagePort } from "node:worker_threads"
import type { ServerTls, TlsIdentity, TlsSession } from "#core/ports/network.ts"

export const CONNECTION_SERVICE = "connection"

export interface ConnectionRequest extends Omit<ServerTls, "identity"> {
  /** The only message on this port is the accepted socket. */
  readonly port: MessagePort
  readonly identity: TlsIdentity
}

export type ToConnection =
  /** The reply to a `Received` that `isWaiting`. The next bytes go into `target`, which is in shared memory. */
  | { readonly kind: "read"; readonly target: Buffer | undefined }
  | { readonly kind: "write"; readonly chunks: ReadonlyArray<Uint8Array> }
  | { readonly kind: "reportSent" }
  | { readonly kind: "halfClose" }

export type FromConnection =
  /** `tls` is undefined if the listener allows plaintext and the client uses it. */
  | { readonly kind: "secured"; readonly tls: TlsSession | undefined }
  | { readonly kind: "failed"; readonly problem: string | undefined }
  | Received
  /** `sentBytes` counts from the start of the connection. If `isTaken` is set, the oldest write has completed. */
  | { readonly kind: "sent"; readonly sentBytes: number; readonly isTaken: boolean }

export interface Received {
  readonly kind: "received"
  /** The number of new bytes in the target. The thread no longer uses a target that is full. */
  readonly filledBytes: number
  /** The bytes that follow those in the target. Their memory moves to the main thread. */
  readonly copied: Buffer<ArrayBuffer> | undefined
  /** If set, the thread reports no more bytes until it gets `read`, or until the socket has closed. */
  readonly isWaiting: boolean
}
