/** Why an operation on a cluster failed, after all retries. */
import { Schema } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"

export class ClusterError extends Schema.TaggedError<ClusterError>()("ClusterError", {
  reason: Schema.Literals([
    /** None of the known brokers responds. */
    "Unreachable",
    /** A broker failed the request, but it may succeed later or on another broker. */
    "Unavailable",
    /** A broker returned a damaged or unknown batch. A retry helps unless the stored batch is itself invalid. */
    "InvalidBatch",
    /** A broker rejected the request with a permanent error. */
    "Refused",
    /** The operation did not succeed before its deadline. */
    "GivenUp",
    /** Too many operations are already queued. */
    "Overloaded"
  ]),
  /** `indefinite` means that the operation may have taken effect. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  /** The operation that failed, for example `Produce to orders/3`. */
  operation: Schema.String,
  /** The underlying error. It includes the broker's address or Kafka's name for the error. */
  cause: Schema.Defect()
}) {
  get isRetryable(): boolean {
    return this.reason === "Unreachable" || this.reason === "Unavailable" || this.reason === "InvalidBatch"
  }
  override get message(): string {
    return `${this.operation}: ${this.reason} (${this.outcome}): ${causeText(this.cause)}`
  }
}

/** Returns a copy of the error with a different outcome or cause. */
export const changedError = (
  { reason, outcome, operation, cause }: ClusterError,
  changes: { readonly outcome?: ClusterError["outcome"]; readonly cause?: string }
): ClusterError => new ClusterError({ reason, outcome, operation, cause, ...changes })
