/** Goal: an agent's part of a cluster command never exceeds a frame of the connection between agents. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { limits } from "#core/model/limits.ts"
import { makeCommandHandler } from "#core/peer/peer-commands.ts"

it("responds with an error instead of a result that is too large", () => {
  const run = () => Effect.succeed("x".repeat(limits.peerFrameBytesMax))
  const handle = makeCommandHandler(() => ({ permission: "Describe", run }))
  const { errorMessage, result } = Effect.runSync(
    handle({ command: "clients", arguments: "{}" }, { peer: { name: "a" } })
  )
  assert.deepEqual([errorMessage, result.length], ["its response is too large", 0])
})
