/** The outcome of a forwarded write that was not acknowledged (write-forwarding.ts). */
import { Schema } from "effect"

/** The producer gets the code and the message. */
export class ForwardError extends Schema.TaggedError<ForwardError>()("ForwardError", {
  errorCode: Schema.Number,
  message: Schema.String
}) {}
