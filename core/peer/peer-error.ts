/** The reason why a request to another agent failed, and whether it may have taken effect. */
import { Schema } from "effect"
import { type ClientError } from "#core/client/client-error.ts"
import { ConnectError } from "#core/ports/connector.ts"

export class PeerError extends Schema.TaggedError<PeerError>()("PeerError", {
  reason: Schema.Literals([
    /** The port is closed, so the process has exited. */
    "Refused",
    /** The connection could not be opened for some other reason. */
    "Unreachable",
    /** The request or the connection attempt timed out. */
    "TimedOut",
    /** The connection closed before the response arrived. */
    "Closed",
    /** The other end belongs to another cluster, is not the expected agent, or is not an agent at all. */
    "Foreign",
    /** One end requires a proof of membership that the other has not provided. */
    "Denied",
    /** Too many requests are waiting, or too many connections are open. */
    "Overloaded",
    /** The other end violated the protocol or does not support the API, or the request is too large. */
    "Malformed"
  ]),
  /** `indefinite` means that the request was sent and may have taken effect. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  /** The agent's name and address. */
  peer: Schema.String,
  /** The operation that failed, for example `PeerSubmit v0` or `connect`. */
  operation: Schema.String,
  cause: Schema.Defect()
}) {
  override get message(): string {
    return `${this.operation} to ${this.peer}: ${this.reason} (${this.outcome}): ${String(this.cause)}`
  }
}

/** The error of a request that was never sent. */
export const refusal = (peer: string, reason: PeerError["reason"], cause: unknown, operation = "connect"): PeerError =>
  new PeerError({ reason, outcome: "definite", peer, operation, cause })

export const peerErrorOf = (error: ClientError, peer: string): PeerError => {
  const { outcome, operation } = error
  return new PeerError({ reason: reasonOf(error), outcome, peer, operation, cause: error.cause })
}

const reasonOf = ({ reason, cause }: ClientError): PeerError["reason"] => {
  if (reason === "Unreachable" && cause instanceof ConnectError && cause.reason === "Refused") return "Refused"
  return reason === "UnsupportedVersion" || reason === "Unencodable" ? "Malformed" : reason
}
