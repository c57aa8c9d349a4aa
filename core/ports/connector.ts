/**
 * Port: outgoing byte streams, for example to another Kafka cluster or to an agent under test. The product uses TCP
 * (backends/network/tcp-connector.ts), and the simulation uses memory.
 */
import { Context, type Effect, Schema, type Scope } from "effect"
import { type Transport } from "./network.ts"

export class ConnectError extends Schema.TaggedError<ConnectError>()("ConnectError", {
  reason: Schema.Literals([
    "Refused",
    "NameNotFound",
    "Unreachable",
    "TimedOut",
    /** TLS failed. The cause describes the problem and how to fix it. */
    "Insecure",
    "Other"
  ]),
  host: Schema.String,
  port: Schema.Number,
  cause: Schema.Defect()
}) {
  /** The message without the address. */
  get why(): string {
    return this.reason === "Insecure" ? String(this.cause) : CONNECT_FAILURES[this.reason]
  }
  override get message(): string {
    return `cannot connect to ${this.host}:${this.port}: ${this.why}`
  }
}

const CONNECT_FAILURES: Readonly<Record<Exclude<ConnectError["reason"], "Insecure">, string>> = {
  Refused: "connection refused",
  NameNotFound: "host name not found",
  Unreachable: "host unreachable",
  TimedOut: "connection timed out",
  Other: "connection failed"
}

/** Certificates and keys as PEM text. */
export interface TlsSettings {
  /** The CA certificates for verifying servers. Defaults to those that the system trusts. */
  readonly ca?: string
  /** The client certificate, followed by its intermediate certificates, for servers that request one (mTLS). */
  readonly cert?: string
  readonly key?: string
  /** The passphrase for an encrypted key. */
  readonly passphrase?: string
  /** The name to expect in the server's certificate, if it differs from the host name. */
  readonly serverName?: string
  /** `chain` verifies the certificate chain but not the name. `none` verifies nothing. Defaults to `full`. */
  readonly verify?: "full" | "chain" | "none"
  /** A pre-shared key of TLS 1.3. The server must prove that it has the key, and no certificate is accepted instead. */
  readonly sharedKey?: Buffer
}

export class Connector extends Context.Service<
  Connector,
  {
    /** Opens a stream, which is destroyed when the scope closes. Incoming data is buffered until `onData` is called. */
    readonly connect: (options: {
      readonly host: string
      readonly port: number
      /** Without this option, the connection does not use TLS. */
      readonly tls?: TlsSettings
    }) => Effect.Effect<Transport, ConnectError, Scope.Scope>
  }
>()("meridian/core/ports/Connector") {}
