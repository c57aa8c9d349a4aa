/**
 * The only error that this folder throws on invalid bytes [pure]. Callers branch on `reason`, never on the message.
 */

export type RecordErrorReason =
  /** The input is shorter than its own length fields declare. */
  | "truncated"
  /** A field has a value that the format does not allow. */
  | "malformed"
  /** The CRC-32C of a batch does not match its bytes. */
  | "checksum"
  /** A codec id that Kafka does not know, or whose native encoder is missing. */
  | "unsupported-codec"
  /** The compressed bytes are invalid. */
  | "corrupt-compression"
  /** The uncompressed records would exceed the caller's limit. */
  | "too-large"

export class RecordError extends Error {
  override readonly name = "RecordError"
  readonly reason: RecordErrorReason

  constructor(reason: RecordErrorReason, message: string) {
    super(message)
    this.reason = reason
  }
}

export const tooLarge = (bytesMax: number): RecordError =>
  new RecordError("too-large", `records take more than ${bytesMax} bytes uncompressed`)

/** Returns the result of `read`, or the message of its RecordError. */
export const orRecordProblem = <A>(read: () => A): A | string => {
  try {
    return read()
  } catch (cause) {
    if (cause instanceof RecordError) return cause.message
    throw cause
  }
}
