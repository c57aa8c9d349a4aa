/**
 * An operation of a mirror failed in this cluster. The message is meant for operators, and the operation can be
 * retried.
 */
import { Effect, Schema } from "effect"
import { ClientError } from "#core/client/client-error.ts"
import { ClusterError } from "#core/client/cluster.ts"
import { IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { ConnectError } from "#core/ports/connector.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes, errorName, type Outcome } from "#core/protocol/error-codes.ts"

export class MirrorError extends Schema.TaggedError<MirrorError>()("MirrorError", { message: Schema.String }) {}

/** Records or a page of an offset map are missing, or cannot be decoded. */
export class DataUnreadable extends Schema.TaggedError<DataUnreadable>()("DataUnreadable", {
  message: Schema.String
}) {}

/**
 * A `MirrorError`, or an error from the source, the log or a bucket. A mirror reports all of them in the same way, and
 * retries.
 */
export interface Failure {
  readonly message: string
}

/**
 * Returns whether a read failed because of the stored data, and not because the database or the source is unavailable.
 * A segment also counts as unreadable while none of its buckets responds.
 */
export const isUnreadable = (failure: unknown): boolean => {
  if (failure instanceof ClusterError) return failure.reason === "InvalidBatch" || isUnreadable(failure.cause)
  if (failure instanceof IndexPageUnreadable) return failure.reason !== "Unavailable" || isUnreadable(failure.cause)
  if (failure instanceof MetadataError) return failure.reason === "Corrupt"
  return failure instanceof SegmentUnreadable || failure instanceof DataUnreadable
}

/**
 * Returns the message to show. For an error from the source, that is only the root cause, without the retries that wrap
 * it.
 */
export const failureText = (failure: Failure): string => {
  let root = failure
  while (root instanceof ClusterError && root.cause instanceof Error) root = root.cause
  if (root instanceof ClusterError) return `${root.operation} at the source: ${String(root.cause)}`
  if (!(root instanceof ClientError)) return root.message
  const { cause } = root
  const isNoBroker = root.reason === "UnsupportedVersion" && root.operation === Metadata.name
  if (isNoBroker) return `source.bootstrap: ${root.peer}: ${causeText(cause)}`
  const broker = `the source's broker ${root.peer}`
  return cause instanceof ConnectError
    ? `cannot connect to ${broker}: ${inDocumentNames(cause.why)}`
    : `${broker}: ${inDocumentNames(causeText(cause))}`
}

/**
 * The Kafka client's error messages refer to fields of TlsSettings. This replaces them with the fields of the mirror
 * document.
 */
const inDocumentNames = (text: string): string =>
  text.replace(
    /(?<=^| )tls\.(ca|cert|key|serverName)(?=$|[ ,])/g,
    (_, field: string) => `source.security.${field === "cert" ? "certificate" : field}`
  )

export const requireDone = ({ errorCode, errorMessage }: Outcome): Effect.Effect<void, MirrorError> =>
  errorCode === errorCodes.NONE
    ? Effect.void
    : Effect.fail(new MirrorError({ message: errorMessage ?? errorName(errorCode) }))
