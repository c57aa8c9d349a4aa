/** Goal: the simulated producers keep the protocol of real ones. Method: single rounds of batches. */
import { assert, it } from "vitest"
import { mayPipeline } from "./requests.ts"

const roundOf = (topic: string, ...sequences: ReadonlyArray<number | undefined>) =>
  sequences.map((baseSequence) => ({
    record: { topic },
    producer: baseSequence === undefined ? undefined : { baseSequence }
  })) as never

it("an idempotent producer pipelines its first batches only to a topic that exists", () => {
  const exists = (topic: string) => topic === "old"
  assert.isFalse(mayPipeline(roundOf("new", 0, 1), exists))
  assert.isTrue(mayPipeline(roundOf("old", 0, 1), exists))
  assert.isTrue(mayPipeline(roundOf("deleted", 5, 6), exists))
  assert.isTrue(mayPipeline(roundOf("new", undefined, undefined), exists))
})
