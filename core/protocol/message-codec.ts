/**
 * Encodes and decodes message bodies [pure]. Each codec is compiled on first use and then cached.
 *
 * The tables limit the cache to two decoders and one encoder per message and version. frame.ts handles frames.
 */
import { AssertionFailed } from "#core/model/assert.ts"
import { messageName, messageVersion } from "./code-text.ts"
import { compileDecoder, type Decoder, type ElementFilters } from "./decoder-compiler.ts"
import { compileEncoder, type Encoder } from "./encoder-compiler.ts"
import { EncoderScratch } from "./encoder-runtime.ts"
import { ProtocolError } from "./protocol-error.ts"
import { type Decoded, type Fields, type Input, isIn, type Message } from "./schema.ts"

/**
 * An encoded message as a sequence of chunks. Record chunks are the caller's own buffers, and all other chunks are
 * views of one new buffer.
 */
export interface Encoded {
  readonly chunks: ReadonlyArray<Buffer>
  readonly byteLength: number
  /** Undefined if the message reports no error. */
  readonly errors?: ErrorCounts | undefined
}

/** How often each error code occurs in a message, at any level, in the order of their first occurrence. */
export type ErrorCounts = ReadonlyMap<number, number>

interface Codecs {
  readonly decoders: Array<Decoder | undefined>
  readonly slicedDecoders: Array<Decoder | undefined>
  readonly encoders: Array<Encoder | undefined>
}
const codecsByMessage = new WeakMap<Message, Codecs>()
const scratch = new EncoderScratch()
/** Scratch space beyond this size is released after an unusually large message. */
const SCRATCH_SIZES_KEPT = 65_536

const compileCodecs = (message: Message, version: number): Codecs => {
  if (!isIn(message.versions, version)) {
    const { min, max } = message.versions
    const problem = `versions ${min} to ${max} are known`
    const name = messageName(message)
    throw new ProtocolError({ reason: "unsupported-version", message: name, version, field: "", offset: -1, problem })
  }
  let codecs = codecsByMessage.get(message)
  if (codecs === undefined) {
    const slots = message.versions.max + 1
    codecs = { decoders: Array.from({ length: slots }), slicedDecoders: [], encoders: Array.from({ length: slots }) }
    codecsByMessage.set(message, codecs)
  }
  return codecs
}

/**
 * Decodes the body that starts at `offset`, or throws `ProtocolError`. Bytes and records in the result are views of the
 * frame, so copy any value that must outlive the frame's buffer.
 */
export const decodeBody = <F extends Fields>(
  message: Message<F>,
  version: number,
  frame: Buffer,
  offset = 0
): Decoded<F> => {
  const { decoders } = compileCodecs(message, version)
  const decoder = (decoders[version] ??= compileDecoder(messageVersion(message, version)))
  return decoder(frame, offset, frame.length) as Decoded<F>
}

/** Works like `decodeBody`, but pauses regularly, and drops the elements that `keeps` rejects. */
export const decodeBodyInSlices = <F extends Fields>(
  message: Message<F>,
  version: number,
  body: Buffer,
  keeps: ElementFilters
): Generator<void, Decoded<F>> => {
  const { slicedDecoders } = compileCodecs(message, version)
  const decoder = (slicedDecoders[version] ??= compileDecoder({ ...messageVersion(message, version), isSliced: true }))
  return decoder(body, 0, body.length, keeps) as Generator<void, Decoded<F>>
}

/** Encodes a body. The first chunk starts with `headBytes` bytes that the caller fills in. */
export const encodeBody = <F extends Fields>(
  message: Message<F>,
  version: number,
  value: Input<F>,
  headBytes = 0
): Encoded => {
  const { encoders } = compileCodecs(message, version)
  const encoder = (encoders[version] ??= compileEncoder(messageVersion(message, version), scratch))
  const size = headBytes + encoder.size(value)
  const byteLength = size + scratch.recordBytes
  const bytes = Buffer.allocUnsafe(size)
  try {
    const end = encoder.write(value, bytes, headBytes)
    if (end !== size) throw new AssertionFailed(`${messageName(message)}: ${end} bytes written, ${size} expected`)
    return { chunks: scratch.cuts.length === 0 ? [bytes] : interleave(bytes), byteLength, errors: scratch.errors }
  } finally {
    scratch.errors = undefined
    scratch.cuts.length = 0
    scratch.records.length = 0
    if (scratch.sizes.length > SCRATCH_SIZES_KEPT) scratch.sizes.length = 0
  }
}

/** Splits `bytes` at the offsets in `scratch.cuts` and inserts the records there. */
const interleave = (bytes: Buffer): ReadonlyArray<Buffer> => {
  const chunks: Array<Buffer> = []
  let start = 0
  for (let index = 0; index < scratch.cuts.length; index++) {
    const cut = scratch.cuts[index]!
    if (cut > start) chunks.push(bytes.subarray(start, cut))
    start = cut
    const records = scratch.records[index]!
    if (Buffer.isBuffer(records)) chunks.push(records)
    else for (const chunk of records) if (chunk.length > 0) chunks.push(chunk)
  }
  if (start < bytes.length) chunks.push(bytes.subarray(start))
  return chunks
}
