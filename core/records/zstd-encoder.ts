/**
 * A zstd encoder with a fixed output (match-finder.ts) [pure]. It stores literals uncompressed, and encodes the matches
 * with the predefined tables of RFC 8878. zlib-decoder.ts describes the frame format.
 *
 * A block lists its literals, and then its *sequences*. A sequence is a count of literals, a distance and a match length.
 * Each of the three fields has a state machine, whose state determines a range of values. Extra bits select the value
 * within the range, and further bits select the next state. The decoder reads all these bits from the end of the block.
 */
import { BitWriter } from "./bit-writer.ts"
import { findMatches } from "./match-finder.ts"

const BLOCK_BYTES = 64 * 1024
/** The magic, a descriptor that announces a content size of four bytes, and a window of 64 KiB. */
const HEADER = Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0x80, 0x30])
const COMPRESSED_BLOCK = 2
/** The header of uncompressed literals whose count has 20 bits. */
const RAW_LITERALS = 0b1100
/** Lower values of the distance field repeat earlier distances. */
const DISTANCE_BIAS = 3

/** The range of values that a state stands for, and the range of states that can follow it. */
interface State {
  readonly number: number
  readonly valueMin: number
  readonly valueBits: number
  readonly nextMin: number
  readonly nextBits: number
}

/** Returns the state that stands for the value, and that the state with the number `next` can follow. */
type Field = (value: number, next: number) => State

/** Each range has a number of extra bits, and a weight, which is its number of states. A weight of -1 gets one of the last states. */
const makeField = (firstValue: number, extraBits: ReadonlyArray<number>, weights: ReadonlyArray<number>): Field => {
  const size = weights.reduce((sum, weight) => sum + Math.abs(weight), 0)
  let [spreadEnd, position, valueMin] = [size, 0, firstValue]
  const lastStates = weights.map((weight) => (weight < 0 ? [--spreadEnd] : []))
  const ranges = weights.map((weight, range) => {
    const numbers = lastStates[range]!
    while (numbers.length < weight) {
      if (position < spreadEnd) numbers.push(position)
      position = (position + (size >> 1) + (size >> 3) + 3) % size
    }
    const [valueBits, byNext] = [extraBits[range]!, Array.from<State>({ length: size })]
    for (const [index, number] of numbers.sort((left, right) => left - right).entries()) {
      const nextBits = Math.clz32(numbers.length + index) - Math.clz32(size)
      const nextMin = ((numbers.length + index) << nextBits) - size
      byNext.fill({ number, valueMin, valueBits, nextMin, nextBits }, nextMin, nextMin + (1 << nextBits))
    }
    return { byNext, valueEnd: (valueMin += 1 << valueBits) }
  })
  return (value, next) => ranges.find(({ valueEnd }) => value < valueEnd)!.byNext[next]!
}

const repeat = (value: number, count: number): ReadonlyArray<number> => Array.from({ length: count }, () => value)
const countFrom = (first: number, length: number): ReadonlyArray<number> =>
  Array.from({ length }, (_, at) => first + at)

const LITERALS = makeField(
  0,
  [...repeat(0, 16), 1, 1, 1, 1, 2, 2, 3, 3, 4, ...countFrom(6, 11)],
  [4, 3, ...repeat(2, 11), 1, 1, 1, ...repeat(2, 9), 3, 2, ...repeat(1, 5), ...repeat(-1, 4)]
)
const LENGTH = makeField(
  3,
  [...repeat(0, 32), 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, ...countFrom(7, 10)],
  [1, 4, 3, ...repeat(2, 6), ...repeat(1, 37), ...repeat(-1, 7)]
)
const DISTANCE = makeField(1, countFrom(0, 29), [...repeat(1, 6), 2, 2, 2, ...repeat(1, 15), ...repeat(-1, 5)])

export const encodeZstd = (plain: Buffer): Buffer => {
  // Leave room to compress a block before falling back to storing it.
  const frame = Buffer.allocUnsafe(
    plain.length + 3 * Math.ceil(plain.length / BLOCK_BYTES) + Math.min(plain.length, BLOCK_BYTES) + 32
  )
  let at = frame.writeUInt32LE(plain.length, HEADER.copy(frame))
  for (let start = 0; start === 0 || start < plain.length; start += BLOCK_BYTES) {
    const block = plain.subarray(start, start + BLOCK_BYTES)
    const size = encodeBlock(block, frame, at + 3) - at - 3
    const header = size < block.length ? (size << 3) | (COMPRESSED_BLOCK << 1) : block.copy(frame, at + 3) << 3
    at = frame.writeUIntLE(header | Number(start + BLOCK_BYTES >= plain.length), at, 3) + (header >> 3)
  }
  return frame.subarray(0, at)
}

type Sequence = Readonly<Record<"literals" | "distance" | "length", number>>

/** Returns the end offset in `frame`, or Infinity if the block has no match. */
const encodeBlock = (block: Buffer, frame: Buffer, frameAt: number): number => {
  const sequences: Array<Sequence> = []
  let out = frameAt + 3
  const restAt = findMatches(block, (literalsAt, at, distance, length) => {
    for (let index = literalsAt; index < at; index++) frame[out++] = block[index]!
    sequences.push({ literals: at - literalsAt, distance: distance + DISTANCE_BIAS, length })
  })
  const count = sequences.length
  if (count === 0) return Infinity
  out += block.copy(frame, out, restAt)
  frame.writeUIntLE(((out - frameAt - 3) << 4) | RAW_LITERALS, frameAt, 3)
  out = count < 0x80 ? frame.writeUInt8(count, out) : frame.writeUInt16BE(0x8000 + count, out)
  // A zero byte selects the predefined tables.
  return writeSequences(new BitWriter(frame, frame.writeUInt8(0, out)), sequences)
}

const writeSequences = (writer: BitWriter, sequences: ReadonlyArray<Sequence>): number => {
  const step = (field: Field, value: number, next: State | undefined): State => {
    const state = field(value, next?.number ?? 0)
    if (next !== undefined) writer.write(next.number - state.nextMin, state.nextBits)
    return state
  }
  let literals: State | undefined, distance: State | undefined, length: State | undefined
  for (const sequence of sequences.toReversed()) {
    distance = step(DISTANCE, sequence.distance, distance)
    length = step(LENGTH, sequence.length, length)
    literals = step(LITERALS, sequence.literals, literals)
    writer.write(sequence.literals - literals.valueMin, literals.valueBits)
    writer.write(sequence.length - length.valueMin, length.valueBits)
    writer.write(sequence.distance - distance.valueMin, distance.valueBits)
  }
  // The first states follow, and then a bit that marks the end.
  writer.write(length!.number, 6)
  writer.write(distance!.number, 5)
  writer.write(literals!.number, 6)
  writer.write(1, 1)
  return writer.finish()
}
