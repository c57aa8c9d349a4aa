/** Why a request of the Kafka client failed, and whether it may have taken effect. */
import { Schema } from "effect"

export class ClientError extends Schema.TaggedError<ClientError>()("ClientError", {
  reason: Schema.Literals([
    /** No connection could be opened. */
    "Unreachable",
    /** Either side closed the connection. */
    "Closed",
    /** No response arrived in time. See `ConnectOptions.onTimeout`. */
    "TimedOut",
    /** Too many requests are queued on this connection, or the server limits the rate of new connections. */
    "Overloaded",
    /** The server violated the protocol, so the connection is closed. */
    "Malformed",
    /** The server rejected our credentials or certificate, or we could not verify its identity. */
    "Denied",
    /** Client and server have no common version of this API. */
    "UnsupportedVersion",
    /** The body cannot be encoded in this version, which is a bug in the caller. */
    "Unencodable"
  ]),
  /** `indefinite` means that the request was sent and may have taken effect. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  /** The server's address, as `host:port`. */
  peer: Schema.String,
  /** The operation that failed, for example `Fetch v12` or `connect`. */
  operation: Schema.String,
  cause: Schema.Defect()
}) {
  /** Whether the same request may succeed on a new connection. */
  get isRetryable(): boolean {
    return RETRYABLE.has(this.reason)
  }
  override get message(): string {
    return `${this.operation} to ${this.peer}: ${this.reason} (${this.outcome}): ${String(this.cause)}`
  }
}

const RETRYABLE: ReadonlySet<ClientError["reason"]> = new Set(["Unreachable", "Closed", "TimedOut", "Overloaded"])

export const isUnsupportedVersion = ({ reason }: ClientError): boolean => reason === "UnsupportedVersion"

/** Builds the error of an operation that has had no effect. */
export const notSent = (reason: ClientError["reason"], peer: string, operation: string, cause: unknown): ClientError =>
  new ClientError({ reason, outcome: "definite", peer, operation, cause })
