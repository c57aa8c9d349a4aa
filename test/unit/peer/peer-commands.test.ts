/** Goal: an agent's part of a cluster command never exceeds a frame of the connection between agents. */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { requestOf } from "#core/server/cluster-commands.ts"
import { limits } from "#core/model/limits.ts"
import { makeCommandHandler } from "#core/peer/peer-commands.ts"
import { ClientsCommand } from "#reports/clients/client-requests.ts"

it("responds with an error instead of a result that is too large", () => {
  const run = () => Effect.succeed("x".repeat(limits.peerFrameBytesMax))
  const handle = makeCommandHandler(() => ({ ...requestOf(ClientsCommand, "list-own"), run }))
  const response = handle({ command: "clients", arguments: "{}" }, { peer: { name: "a" } } as never, () => {})
  const { errorMessage, result } = Effect.runSync(response)
  assert.deepEqual([errorMessage, result.length], ["its response is too large", 0])
})
