/**
 * Goal: our codecs and Kafka's agree to the byte, both ways, for every API, version and direction. Method: goldens
 * captured from Kafka's Java classes (test/goldens/protocol): decoding gives their values, encoding their bytes, with
 * headers. Then each golden is truncated: each cut is refused, and only with ProtocolError.
 */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { decodeResponse, encodeRequest, encodeResponse } from "#core/protocol/frame.ts"
import { decodeBody, encodeBody } from "#core/protocol/message-codec.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { isServed } from "#core/protocol/registry.ts"
import { type Api } from "#core/protocol/schema.ts"
import { readGoldens } from "./golden-messages.ts"
import { decodedForm } from "./random-message.ts"
import { decodeRequest, kafkaRegistry } from "../../samples/kafka-requests.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"
import { thrownBy } from "../../support/thrown-by.ts"
import { scaled } from "../../support/random-runs.ts"

const goldens = readGoldens()
/** Only the "full" goldens are cut at every byte by default. With MERIDIAN_TEST_SCALE=10, all are. */
const cutStepOf = (mode: string): number => (mode === "full" || scaled(1) > 1 ? 1 : 11)
const MODES = ["default", "null", "extreme", "random", "more", "full"]

// Very many errors: their stacks would take most of the time.
const { stackTraceLimit } = Error
beforeAll(() => void (Error.stackTraceLimit = 0))
afterAll(() => void (Error.stackTraceLimit = stackTraceLimit))

describe("goldens of Kafka's Java classes", () => {
  it("cover every API, version and direction", () => {
    const titles = new Set(goldens.map((golden) => golden.title))
    for (const api of servedApis) {
      for (let version = api.versionMin; version <= api.versionLatest; version++) {
        for (const direction of ["request", "response"]) {
          for (const mode of MODES) assert.isTrue(titles.has(`${api.name} v${version} ${direction} "${mode}"`))
        }
      }
    }
    const versions = servedApis.reduce((sum, api) => sum + api.versionLatest - api.versionMin + 1, 0)
    assert.equal(goldens.length, versions * 2 * MODES.length)
  })

  for (const api of servedApis as ReadonlyArray<Api>) {
    const own = goldens.filter((golden) => golden.api === api)

    it(`${api.name}: bodies decode to the captured values`, () => {
      for (const { message, version, body, value, title } of own) {
        assert.deepStrictEqual(decodeBody(message, version, body), decodedForm(message.fields, version, value), title)
      }
    })

    it(`${api.name}: values encode to the captured bytes`, () => {
      for (const { message, version, body, value, title } of own) {
        const encoded = encodeBody(message, version, value)
        assert.equal(Buffer.concat(encoded.chunks).toString("hex"), body.toString("hex"), title)
        assert.equal(encoded.byteLength, body.length, title)
      }
    })

    it(`${api.name}: frames have the captured headers`, () => {
      for (const golden of own) {
        const { version, correlationId, clientId, header, body, title } = golden
        const value = golden.value as never
        const expected = Buffer.concat([header, body])
        const encoded =
          golden.direction === "request"
            ? encodeRequest({ api, version, correlationId, clientId, body: value })
            : encodeResponse({ api, version, correlationId, body: value })
        const bytes = Buffer.concat(encoded.chunks)
        assert.equal(bytes.readInt32BE(0), expected.length, title)
        assert.equal(encoded.byteLength, bytes.length, title)
        assert.equal(bytes.subarray(4).toString("hex"), expected.toString("hex"), title)
        if (golden.direction === "response") {
          const answer = decodeResponse({ api, version, frame: expected })
          assert.equal(answer.correlationId, correlationId, title)
          assert.deepStrictEqual(answer.body, decodeBody(api.response, version, body) as never, title)
        } else if (isServed(api, version)) {
          const request = decodeRequest<Api>(expected, kafkaRegistry)
          assert.deepInclude(request, { apiKey: api.key, apiVersion: version, correlationId, clientId, api }, title)
          assert.equal(request.bodyOffset, header.length, title)
          assert.deepStrictEqual(request.body, decodeBody(api.request, version, body) as never, title)
        }
      }
    })

    it(`${api.name}: a truncated body is refused, and only with ProtocolError`, () => {
      for (const { message, version, body, title, mode } of own) {
        for (let length = 0; length < body.length; length += cutStepOf(mode)) {
          const error = thrownBy(() => decodeBody(message, version, body.subarray(0, length)))
          const isRefused = error instanceof ProtocolError && ["truncated", "malformed"].includes(error.reason)
          if (!isRefused) assert.fail(`${title} cut to ${length} of ${body.length} bytes: ${String(error)}`)
        }
      }
    })

    it(`${api.name}: a truncated request frame is refused`, () => {
      for (const { version, header, body, title, mode } of own.filter(({ direction }) => direction === "request")) {
        if (!isServed(api, version)) continue
        const frame = Buffer.concat([header, body])
        for (let length = 0; length < frame.length; length += cutStepOf(mode)) {
          const error = thrownBy(() => decodeRequest(frame.subarray(0, length)))
          if (!(error instanceof ProtocolError))
            assert.fail(`${title} cut to ${length} of ${frame.length}: ${String(error)}`)
        }
      }
    })

    it(`${api.name}: bytes after a response are refused, and after a request ignored`, () => {
      for (const { message, version, body, direction } of own) {
        const longer = Buffer.concat([body, Buffer.alloc(1)])
        if (direction === "request") {
          assert.deepStrictEqual(decodeBody(message, version, longer), decodeBody(message, version, body))
          continue
        }
        const error = thrownBy(() => decodeBody(message, version, longer))
        assert.instanceOf(error, ProtocolError)
        assert.equal((error as ProtocolError).reason, "trailing-bytes")
        assert.equal((error as ProtocolError).offset, body.length)
      }
    })
  }
})
