/**
 * Goal: tables that make no sense are refused when they are made; the ranges and the error codes are Kafka's.
 * Method: broken tables, and the facts that clients depend on written down again. (That each table is Kafka's is
 * checked against upstream's own descriptions in test/system/clients/protocol-schema.ts.)
 */
import { assert, describe, it } from "vitest"
import { AssertionFailed } from "#core/model/assert.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { advertise } from "#core/protocol/registry.ts"
import { api, array, bool, type Fields, int32, parseVersions, string, struct } from "#core/protocol/schema.ts"
import { kafkaRegistry } from "../../samples/kafka-requests.ts"
import { servedApis } from "#core/agent/kafka-dispatcher.ts"

const table =
  (request: Fields, flexible = "none") =>
  () =>
    api({ key: 1, name: "T", versions: "0-3", flexible, request, response: {} })

describe("tables", () => {
  it.each([
    ["a range that is none", () => int32("3-")],
    ["an empty range", () => int32("4-3")],
    ["a nullable number", () => int32({ nullable: true })],
    ["a default of null without nullable", () => string({ default: null })],
    [
      "an open range of versions",
      () => api({ key: 1, name: "T", versions: "0+", flexible: "none", request: {}, response: {} })
    ],
    ["a name that is no identifier", table({ "a-b": int32() })],
    ["a name that would be sorted before others", table({ 7: int32() })],
    ["a tag in an inflexible API", table({ a: int32("0+", { tag: 0 }) })],
    ["a tag in inflexible versions", table({ a: int32("1+", { tag: 0 }) }, "2+")],
    ["a tag in inflexible versions, deep inside", table({ a: array({ b: struct({ c: bool({ tag: 0 }) }) }) }, "2+")],
    ["a tag twice", table({ a: int32("2+", { tag: 0 }), b: int32("2+", { tag: 0 }) }, "2+")]
  ])("%s is refused", (_, make) => {
    assert.throws(make, AssertionFailed)
  })

  it("ranges are read as Kafka writes them", () => {
    assert.deepStrictEqual(parseVersions("0-12"), { min: 0, max: 12 })
    assert.deepStrictEqual(parseVersions("7"), { min: 7, max: 7 })
    assert.deepStrictEqual(parseVersions("3+"), { min: 3, max: 32_767 })
  })
})

describe("the registry", () => {
  it("has each API once, in order of the keys", () => {
    const keys = servedApis.map(({ key }) => key)
    assert.deepStrictEqual(keys, [...new Set(keys)].toSorted((left, right) => left - right) as typeof keys)
    for (const table of servedApis) assert.equal(kafkaRegistry.get(table.key), table)
  })

  it("has Kafka 3.9's oldest versions except for Fetch, 4.3's newest, and 4.4's of ApiVersions", () => {
    const ranges = advertise(servedApis).map(({ apiKey, minVersion, maxVersion }) => [apiKey, minVersion, maxVersion])
    assert.deepStrictEqual(ranges, [
      [0, 0, 13],
      [1, 4, 18],
      [2, 0, 11],
      [3, 0, 13],
      [8, 0, 10],
      [9, 0, 10],
      [10, 0, 6],
      [11, 0, 9],
      [12, 0, 4],
      [13, 0, 5],
      [14, 0, 5],
      [15, 0, 6],
      [16, 0, 5],
      [17, 0, 1],
      [18, 0, 5],
      [19, 0, 7],
      [20, 0, 6],
      [21, 0, 2],
      [22, 0, 5],
      [23, 0, 4],
      [24, 0, 5],
      [25, 0, 4],
      [26, 0, 5],
      [27, 0, 2],
      [28, 0, 5],
      [29, 0, 3],
      [30, 0, 3],
      [31, 0, 3],
      [32, 0, 4],
      [33, 0, 2],
      [35, 0, 5],
      [36, 0, 2],
      [37, 0, 3],
      [42, 0, 2],
      [43, 0, 2],
      [44, 0, 1],
      [45, 0, 1],
      [46, 0, 0],
      [47, 0, 0],
      [48, 0, 1],
      [49, 0, 1],
      [50, 0, 0],
      [51, 0, 0],
      [55, 0, 2],
      [57, 0, 2],
      [60, 0, 2],
      [61, 0, 0],
      [64, 0, 0],
      [65, 0, 0],
      [66, 0, 2],
      [68, 0, 1],
      [69, 0, 1],
      [74, 0, 1],
      [75, 0, 0],
      [76, 1, 1],
      [77, 1, 1],
      [78, 1, 2],
      [79, 1, 2],
      [90, 0, 1],
      [91, 0, 0],
      [92, 0, 0]
    ])
  })

  it("holds what old librdkafka looks for", () => {
    const ranges = advertise(servedApis)
    const contains = (apiKey: number, version: number): boolean =>
      ranges.some((range) => range.apiKey === apiKey && range.minVersion <= version && version <= range.maxVersion)
    for (const [key, version] of [
      [0, 0],
      [0, 3],
      [0, 7],
      [1, 4],
      [1, 10],
      [2, 1],
      [8, 2],
      [9, 1],
      [10, 0],
      [11, 0],
      [12, 0],
      [13, 0],
      [14, 0],
      [18, 0],
      [22, 0]
    ] as const) {
      assert.isTrue(contains(key, version), `${key} v${version}`)
    }
  })
})

describe("error codes", () => {
  it("are known by name and by number", () => {
    assert.equal(errorCodes.NONE, 0)
    assert.equal(errorCodes.UNKNOWN_SERVER_ERROR, -1)
    assert.equal(errorCodes.CONTROLLER_ID_NOT_REGISTERED, 136)
    assert.equal(Object.keys(errorCodes).length, 138)
    for (const [name, code] of Object.entries(errorCodes)) assert.equal(errorName(code), name)
  })

  it("of a newer Kafka are unknown server errors", () => {
    for (const code of [137, -2, 32_767]) assert.equal(errorName(code), "UNKNOWN_SERVER_ERROR")
  })
})
