/** Tests that the error for a group config outside its limits states the allowed range. */
import { assert, it } from "vitest"
import { groupConfigsProblem } from "#core/config/group-config.ts"

it.each([
  ["share.record.lock.duration.ms", "5000", "15000 to 60000"],
  ["share.session.timeout.ms", "60001", "45000 to 60000"],
  ["share.delivery.count.limit", "11", "2 to 10"],
  ["share.partition.max.record.locks", "4001", "100 to 4000"],
  ["share.assignment.interval.ms", "15001", "0 to 15000"]
])("%s=%s is refused with the range %s", (name, value, range) => {
  assert.include(groupConfigsProblem(new Map([[name, value]])), `The allowed range is ${range}.`)
})
