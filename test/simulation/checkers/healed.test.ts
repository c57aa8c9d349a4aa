import { describe, expect, it } from "vitest"
import { Healing } from "./healed.ts"

const copy = { segmentId: "a".repeat(32), bucket: "us-east-1" }

/** Returns a checker with one row for a copy that is missing and still needed. */
const withMissingCopy = () => {
  const healing = new Healing(
    () => undefined,
    () => true,
    () => false
  )
  healing.recorded([copy])
  return healing
}

describe("the deletion of a missing copy's row", () => {
  it("is accepted if a fault has removed the copy after its repair", () => {
    const healing = withMissingCopy()
    healing.lost(copy)
    expect(() => healing.forgotten([copy])).not.toThrow()
  })

  it("fails if the fault has removed only another bucket's copy", () => {
    const healing = withMissingCopy()
    healing.lost({ ...copy, bucket: "us-west-2" })
    expect(() => healing.forgotten([copy])).toThrow("still missing")
  })

  it("fails if an agent has recorded the loss", () => {
    const healing = withMissingCopy()
    healing.lost(copy)
    healing.recorded([copy])
    expect(() => healing.forgotten([copy])).toThrow("still missing")
  })
})
