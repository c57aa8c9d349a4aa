/**
 * Port: incoming byte streams from clients. The product uses TCP (backends/network/tcp.ts), and the simulation uses
 * memory.
 *
 * It uses callbacks instead of Effects, because they run for every chunk of bytes.
 */
import { Context, type Effect, Schema, type Scope } from "effect"

interface Connected {
  /** The peer's address, for logs. */
  readonly peer: string
  /**
   * The listener is called once, as the last callback, when either side has closed the connection. `why` is a readable
   * reason, if one is known.
   */
  readonly onClose: (listener: (why?: string) => void) => void
  /** The listener is called when the written bytes have left memory, after `write` returned `full`. */
  readonly onDrain: (listener: () => void) => void
  /**
   * Writes the chunks, which must not be modified until `taken` is called. `taken` is called when the operating system
   * has the last byte, or the connection has closed. If the result is `full`, wait for `onDrain` before writing much
   * more. The transport holds its own references to pooled chunks (core/model/memory/buffer-pool.ts).
   */
  readonly write: (chunks: ReadonlyArray<Uint8Array>, taken: () => void) => "more" | "full"
  /** Stops reading until `resume` is called. Bytes that were already read may still be delivered. */
  readonly pause: () => void
  readonly resume: () => void
  /** Closes the connection immediately. Written bytes that have not been sent yet may be lost. */
  readonly destroy: () => void
}

/** An outgoing connection. */
export interface Transport extends Connected {
  /** Set if the connection is encrypted. */
  readonly tls?: TlsSession
  /** Calls the listener with each chunk as it arrives. The listener owns the chunk. */
  readonly onData: (listener: (chunk: Buffer) => void) => void
  /**
   * Like `destroy`, but the operating system also stops retransmitting the written bytes. After `destroy`, they can still
   * reach the peer minutes later, when a network heals.
   */
  readonly abort?: () => void
}

/**
 * The receiver's memory, into which a transport copies the bytes of a connection. The sink is not called after `destroy`
 * or `onClose`. The transport retains a pooled buffer while it may write to it, so the receiver can release it then.
 */
export interface ByteSink {
  /**
   * Returns a non-empty buffer for the next read. It is called at least once before each `received`. A worker thread may
   * fill a pooled buffer over several reads, so the sink must return the rest of that buffer until it is full.
   */
  readonly nextBuffer: () => Buffer
  /** Reports that `bytes` bytes were written to the start of the last buffer from `nextBuffer`. */
  readonly received: (bytes: number) => void
}

/** An incoming connection. */
export interface AcceptedTransport extends Connected {
  /** Starts reading. Call it once, right after the connection has been accepted. */
  readonly readInto: (sink: ByteSink) => void
  /**
   * Returns the number of written bytes that the operating system has not accepted yet. A falling number shows that the
   * peer is reading.
   */
  readonly unsentBytes: () => number
  /**
   * Flushes and closes the output, and continues reading until the peer closes. A transport omits this method if its
   * `destroy` never loses written bytes.
   */
  readonly halfClose?: () => void
  /** On a TLS listener, call this instead of `readInto`. The caller enforces the timeout, by calling `destroy`. */
  readonly handshake?: Handshake
  /** Set if the connection is encrypted. */
  readonly tls?: TlsSession
}

/**
 * Runs the TLS handshake and calls `done` once. On success, `done` receives the transport to use from then on, and must
 * call its `readInto` synchronously. On failure, `done` receives a description of the problem, and the caller destroys
 * the connection. `problem` is undefined if the connection closed before TLS started.
 */
export type Handshake = (done: (outcome: AcceptedTransport | { readonly problem: string | undefined }) => void) => void

export interface TlsSession {
  /**
   * The subject of the client's trusted certificate (core/security/rules/distinguished-name.ts), or undefined if it presented
   * none.
   */
  readonly subject?: string
  /** All names in the other end's certificate, if that certificate is trusted (core/security/rules/certificate-names.ts). */
  readonly names?: ReadonlyArray<string>
  /** Set if the other end has proved that it has the pre-shared key. */
  readonly hasSharedKey?: true
}

/** Certificates and a key as PEM text. */
export interface TlsIdentity {
  /** This agent's certificate, followed by its intermediate certificates. */
  readonly cert: string
  readonly key: string
  /** The CA certificates for verifying clients. By default, no client certificate is trusted. */
  readonly ca?: string
}

/** The identity of a server that has only a pre-shared key. */
export const NO_CERTIFICATE: TlsIdentity = { cert: "", key: "" }

export interface ServerTls {
  /** Called for each handshake. It returns the same object as long as nothing has changed. */
  readonly identity: () => TlsIdentity
  /** With `requested`, a client may omit its certificate, but may not present an untrusted one. */
  readonly clientAuth: "none" | "requested" | "required"
  /** Returns a pre-shared key of TLS 1.3, which a client may use instead of certificates. Not with `tlsOnThreads`. */
  readonly sharedKey?: (() => Buffer) | undefined
}

export class ListenError extends Schema.TaggedError<ListenError>()("ListenError", {
  reason: Schema.Literals(["AddressInUse", "AddressNotAvailable", "AccessDenied", "Other"]),
  host: Schema.String,
  port: Schema.Number,
  cause: Schema.Defect()
}) {
  override get message(): string {
    return `cannot listen on ${this.host}:${this.port}: ${LISTEN_FAILURES[this.reason]}`
  }
}

const LISTEN_FAILURES: Readonly<Record<ListenError["reason"], string>> = {
  AddressInUse: "address in use",
  AddressNotAvailable: "address not available",
  AccessDenied: "permission denied",
  Other: "system error"
}

export class Network extends Context.Service<
  Network,
  {
    /**
     * Starts listening and returns the port. Port 0 selects a free one. When the scope closes, all connections are
     * destroyed.
     */
    readonly listen: (options: {
      readonly host: string
      readonly port: number
      readonly connectionsMax: number
      readonly tls?: ServerTls | undefined
      /**
       * If true, connections with TLS may run on worker threads. The stream must consist of frames that start with their
       * length in four bytes, because a thread delays the bytes of an incomplete frame for a short time.
       */
      readonly tlsOnThreads?: boolean
      readonly onConnection: (transport: AcceptedTransport) => void
      /** Called for each connection that is closed immediately because `connectionsMax` connections are open. */
      readonly onRefused?: () => void
    }) => Effect.Effect<number, ListenError, Scope.Scope>
  }
>()("meridian/core/ports/Network") {}
