// Goal: answers of a bucket's thread travel together, but none is kept back for long, whatever the next call does.
// Method: the holder with given times, and what it sends.
import { assert, describe, it } from "vitest"
import { ResponseBatcher } from "#backends/object/directory/messages.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"

const holder = () => {
  const sent: Array<{ readonly ids: ReadonlyArray<number>; readonly transferred: ReadonlyArray<ArrayBuffer> }> = []
  const responses = new ResponseBatcher((some, transferred) =>
    sent.push({ ids: some.map(({ id }) => id), transferred })
  )
  return { responses, sent }
}

describe("the response batcher", () => {
  it("are sent before the next call when the oldest has waited too long, and not before", () => {
    const { responses, sent } = holder()
    responses.add({ kind: "put", id: 1 }, 100)
    responses.add({ kind: "put", id: 2 }, 100 + objectStoreLimits.directoryResponsesHeldMs - 0.1)
    responses.sendIfDue(100 + objectStoreLimits.directoryResponsesHeldMs - 0.1)
    assert.deepStrictEqual(sent, [])
    responses.sendIfDue(100 + objectStoreLimits.directoryResponsesHeldMs)
    assert.deepStrictEqual(sent, [{ ids: [1, 2], transferred: [] }])
  })

  it("are sent before the next call when they are many, however young", () => {
    const { responses, sent } = holder()
    for (let id = 1; id < objectStoreLimits.directoryResponsesHeld; id++) responses.add({ kind: "put", id }, 5)
    responses.sendIfDue(5)
    assert.lengthOf(sent, 0)
    responses.add({ kind: "put", id: objectStoreLimits.directoryResponsesHeld }, 5)
    responses.sendIfDue(5)
    assert.lengthOf(sent[0]!.ids, objectStoreLimits.directoryResponsesHeld)
  })

  it("are sent once, in order, with the memory of gets; nothing is sent of nothing", () => {
    const { responses, sent } = holder()
    responses.send()
    responses.sendIfDue(1e9)
    assert.lengthOf(sent, 0)
    const bytes = new ArrayBuffer(3)
    responses.add({ kind: "got", id: 7, bytes, objectBytes: 9 }, 1)
    responses.add({ kind: "got", id: 8, bytes: 3, objectBytes: 9 }, 1)
    responses.send()
    responses.send()
    assert.deepStrictEqual(sent, [{ ids: [7, 8], transferred: [bytes] }])
  })
})
