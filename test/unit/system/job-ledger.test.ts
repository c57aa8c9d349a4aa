/** Goal: the checks of share consumers can fail. Method: each case is a short history of one job. */
import { assert, describe, it } from "vitest"
import { JobLedger } from "../../system/shares/job-ledger.ts"

/** A number is a delivery with that count, and a string is the outcome of an acknowledgement. */
const ledgerOf = (value: string, events: ReadonlyArray<number | string>): JobLedger => {
  const ledger = new JobLedger()
  for (const event of events)
    ledger.note(typeof event === "number" ? `0 delivered 3 7 ${event} ${value}` : `0 ${event} 3 7`)
  return ledger
}

describe("the ledger of jobs", () => {
  it.each([
    ["accept", [1, "unconfirmed", 1, "confirmed"], []],
    ["accept", [1, "unconfirmed"], []],
    ["release", [4, "confirmed", 5], []],
    ["accept", [], ["3@7 was never delivered"]],
    ["accept", [1, "confirmed", 2], ["3@7 was delivered after its confirmation"]],
    ["accept", [1, "confirmed", "unconfirmed", 2], ["3@7 was delivered after its confirmation"]],
    ["accept", [1, "confirmed", 1], ["3@7 was delivered after its confirmation"]],
    ["accept", [2, "confirmed", 1, "unconfirmed"], []],
    ["accept", [2, "confirmed", 1, "confirmed"], ["3@7 was confirmed twice"]],
    ["accept", [2, "confirmed", 1, "unconfirmed", 1], ["3@7 was delivered after its confirmation"]],
    ["accept", [2, "confirmed", 1, "unconfirmed", 2], ["3@7 was delivered after its confirmation"]],
    ["accept", [1, "unconfirmed", 2, "confirmed", 1], ["3@7 was delivered after its confirmation"]],
    ["accept", [1, "unconfirmed", 2], ["3@7 is unfinished after the deliveries 1,2"]],
    ["release", [4, "confirmed"], ["3@7 is unfinished after the deliveries 4"]],
    ["release", [5, "confirmed", 6], ["3@7 has exceeded the delivery limit"]]
  ])("judges a job that workers %s, with the history %j", (acknowledgement, events, problems) => {
    const value = `1:0:${acknowledgement}`
    assert.deepEqual(ledgerOf(value, events).check([{ partition: 3, offset: 7, value }]), problems)
  })

  it("reports an empty topic, and a job that is not committed", () => {
    assert.deepEqual(ledgerOf("1:0:accept", [1, "confirmed"]).check([]), [
      "the topic has no jobs",
      "3@7 was delivered, but is not committed"
    ])
  })
})
