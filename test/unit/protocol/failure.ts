/** Returns the ProtocolError that a codec throws, and fails the test if it throws none. */
import { assert } from "vitest"
import { ProtocolError } from "#core/protocol/protocol-error.ts"

export const failure = (run: () => unknown): ProtocolError => {
  try {
    run()
  } catch (error) {
    assert.instanceOf(error, ProtocolError)
    return error
  }
  return assert.fail("nothing was thrown")
}
