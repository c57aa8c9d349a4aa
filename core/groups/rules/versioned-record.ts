/**
 * The format of group record values in the log [pure]: a header followed by the fields of a message.
 *
 *     version int16 · byte_length int32 (of the whole value) · fields of core/protocol's schema
 *
 * Version numbers are never reused. An unknown version is rejected, because the fields that this agent does not know
 * would be lost when it writes the group back. Truncated values and trailing bytes are rejected too. The log itself
 * protects the bytes against corruption.
 */
import { decodeBody, encodeBody } from "#core/protocol/message-codec.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { type Decoded, type Fields, type Input, isIn, type Message } from "#core/protocol/schema.ts"

const HEAD_BYTES = 6

export const encodeVersioned = <F extends Fields>(message: Message<F>, value: Input<F>): Uint8Array => {
  const { max } = message.versions
  const { chunks, byteLength } = encodeBody(message, max, value, HEAD_BYTES)
  const [record] = chunks
  record!.writeInt16BE(max, 0)
  record!.writeInt32BE(byteLength, 2)
  return record!
}

/** Decodes a record, or throws `ProtocolError`. Byte fields in the result are views of the record. */
export const decodeVersioned = <F extends Fields>(message: Message<F>, record: Uint8Array): Decoded<F> => {
  const buffer = bufferOf(record)
  const refused = (
    reason: "truncated" | "unsupported-version" | "malformed",
    field: string,
    problem: string,
    version = message.versions.max
  ): ProtocolError => new ProtocolError({ reason, message: message.apiName, version, field, offset: 0, problem })
  if (buffer.length < HEAD_BYTES)
    throw refused("truncated", "version", `${buffer.length} bytes are too few for a record`)
  const version = buffer.readInt16BE(0)
  if (!isIn(message.versions, version)) {
    throw refused("unsupported-version", "version", `version ${version} is not known`, version)
  }
  const byteLength = buffer.readInt32BE(2)
  if (byteLength !== buffer.length) {
    throw refused("malformed", "byteLength", `the header declares ${byteLength} bytes, but there are ${buffer.length}`)
  }
  return decodeBody(message, version, buffer, HEAD_BYTES)
}

export const bufferOf = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength)

/** Returns the result of `decode`, or undefined if it throws `ProtocolError`. */
export const unlessMalformed = <Value>(decode: () => Value): Value | undefined => {
  try {
    return decode()
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}
