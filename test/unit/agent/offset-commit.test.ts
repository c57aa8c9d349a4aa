/** Goal: an old client can commit during a rolling upgrade. Method: the handler, with a coordinator that records its requests. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type AgentServices } from "#core/agent/handler.ts"
import { offsetCommit } from "#core/agent/handlers/08-offset-commit.ts"
import { type GroupClient } from "#core/groups/coordinator/group-api.ts"
import { UNKNOWN_CLIENT } from "#core/model/client-libraries.ts"
import { ConnectionHistory } from "#core/server/connection-history.ts"
import { type RequestContext } from "#core/server/reply.ts"

it.effect("OffsetCommit v1 reaches the coordinator as v2, the oldest version that 0.4.0 knows", () =>
  Effect.gen(function* () {
    const submitted: Array<GroupClient> = []
    const submit = (_api: unknown, _request: unknown, client: GroupClient) =>
      Effect.sync(() => (submitted.push(client), { topics: [] }))
    const services = { coordinator: { submit }, log: { state: {} }, cluster: {} } as unknown as AgentServices
    const history = new ConnectionHistory({ seq: 0, atMs: 0 })
    const context = { apiVersion: 1, clientId: "old", peer: "h:1", client: UNKNOWN_CLIENT, history } as RequestContext
    yield* offsetCommit.make(services)({ groupId: "billing", memberId: "m", topics: [] } as never, context)
    assert.equal(submitted[0]!.apiVersion, 2)
    assert.isDefined(submitted[0]!.origin, "the guard against late commits needs the origin")
  })
)
