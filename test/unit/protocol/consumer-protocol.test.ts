/**
 * Goal: what consumers embed in group requests reads and writes as in Kafka's own classes, of whatever age its writer is.
 * Method: goldens of Kafka's Java classes both ways; seeded messages through every version; the same bytes under newer and
 * impossible versions, with fields appended, cut at each byte and with lengths that lie.
 */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
  type Versioned
} from "#core/protocol/consumer-protocol.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { type Message } from "#core/protocol/schema.ts"
import { seededRandom } from "../../support/seeded-random.ts"
import { readEmbeddedGoldens } from "./golden-messages.ts"
import { decodedForm, randomMessage } from "./random-message.ts"
import { failure } from "./failure.ts"

const SEED = 68_004
const ROUNDS = 200

interface Format {
  readonly message: Message
  readonly file: string
  readonly decode: (bytes: Buffer) => Versioned<unknown>
  readonly encode: (version: number, value: never) => Buffer
}
const FORMATS: ReadonlyArray<Format> = [
  {
    message: ConsumerProtocolSubscription,
    file: "consumer-protocol-subscription.json",
    decode: decodeSubscription,
    encode: encodeSubscription
  },
  {
    message: ConsumerProtocolAssignment,
    file: "consumer-protocol-assignment.json",
    decode: decodeAssignment,
    encode: encodeAssignment
  }
]

// Very many errors: their stacks would take most of the time.
const { stackTraceLimit } = Error
beforeAll(() => void (Error.stackTraceLimit = 0))
afterAll(() => void (Error.stackTraceLimit = stackTraceLimit))

const withVersion = (bytes: Buffer, version: number): Buffer => {
  const copy = Buffer.from(bytes)
  copy.writeInt16BE(version, 0)
  return copy
}

for (const { message, file, decode, encode } of FORMATS) {
  const goldens = readEmbeddedGoldens(message, file)

  describe(message.apiName, () => {
    it("has a golden of each version and mode", () => {
      const versions = message.versions.max - message.versions.min + 1
      assert.equal(goldens.length, versions * 6)
      assert.equal(new Set(goldens.map(({ title }) => title)).size, goldens.length)
    })

    it("reads and writes Kafka's bytes", () => {
      for (const { version, bytes, value, title } of goldens) {
        assert.deepStrictEqual(decode(bytes), { version, value: decodedForm(message.fields, version, value) }, title)
        assert.equal(encode(version, value as never).toString("hex"), bytes.toString("hex"), title)
      }
    })

    it(`comes back as it was in every version (seed ${SEED})`, () => {
      const random = seededRandom(SEED)
      for (let version = message.versions.min; version <= message.versions.max; version++) {
        for (let round = 0; round < ROUNDS; round++) {
          const value = randomMessage(message.fields, version, random)
          const expected = { version, value: decodedForm(message.fields, version, value) }
          assert.deepStrictEqual(decode(encode(version, value as never)), expected, `v${version} round ${round}`)
        }
      }
    })

    it("of a newer version is read as the newest that is known, and fields that follow are left alone", () => {
      for (const { version, bytes, value, title } of goldens) {
        const appended = Buffer.concat([bytes, Buffer.from([0xff, 0, 1, 2])])
        assert.deepStrictEqual(decode(appended), decode(bytes), title)
        if (version < message.versions.max) continue
        for (const newer of [version + 1, 32_767]) {
          const expected = { version: newer, value: decodedForm(message.fields, version, value) }
          assert.deepStrictEqual(decode(withVersion(appended, newer)), expected, title)
        }
      }
    })

    it("of a negative version is refused, as is a version that cannot be written", () => {
      for (const { bytes } of goldens) {
        for (const version of [-1, -32_768]) {
          assert.equal(failure(() => decode(withVersion(bytes, version))).reason, "unsupported-version")
        }
      }
      const { value } = goldens[0]!
      for (const version of [-1, message.versions.max + 1]) {
        assert.equal(failure(() => encode(version, value as never)).reason, "unsupported-version")
      }
    })

    it("is refused where it is cut", () => {
      for (const { bytes, title } of goldens) {
        for (let length = 0; length < bytes.length; length++) {
          const { reason, api } = failure(() => decode(bytes.subarray(0, length)))
          assert.equal(reason, "truncated", `${title} cut to ${length} of ${bytes.length} bytes`)
          assert.equal(api, message.apiName)
        }
      }
    })

    it("never gets past ProtocolError, whatever its lengths say", () => {
      const reasons = new Set<string>()
      for (const { bytes } of goldens.filter(({ mode }) => mode === "full")) {
        for (let at = 2; at + 4 <= bytes.length; at++) {
          for (const lie of [0x7fffffff, -0x80000000, -2, -1, 100_001]) {
            const copy = Buffer.from(bytes)
            copy.writeInt32BE(lie, at)
            try {
              decode(copy)
              reasons.add("decoded")
            } catch (error) {
              assert.instanceOf(error, ProtocolError)
              reasons.add((error as ProtocolError).reason)
            }
          }
        }
      }
      assert.deepStrictEqual([...reasons].toSorted(), ["decoded", "malformed", "truncated"])
    })
  })
}
