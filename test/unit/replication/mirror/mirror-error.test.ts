/**
 * Goal: the fix for a failed TLS handshake names fields that a mirror's document has, and an outage is not reported as
 * unreadable data.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { ClientError } from "#core/client/client-error.ts"
import { makeCluster } from "#core/client/cluster.ts"
import { unavailable } from "#core/client/leaders.ts"
import { IndexPageUnreadable } from "#core/fetch/index-pages.ts"
import { ConnectError } from "#core/ports/connector.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { SegmentUnreadable } from "#core/ports/segment-store.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { failureText, isUnreadable, MirrorError } from "#replication/mirror/mirror-error.ts"
import { untilEffect } from "../../../support/until.ts"
import { ScriptedServer } from "../../client/scripted-server.ts"

it.each([
  ["add it to tls.ca", "add it to source.security.ca"],
  ["set tls.cert and tls.key", "set source.security.certificate and source.security.key"],
  ["not for tls.ca.example: set tls.serverName", "not for tls.ca.example: set source.security.serverName"]
])("rewords %s", (fix, expected) => {
  const cause = new ConnectError({ reason: "Insecure", host: "old", port: 9094, cause: fix })
  const error = new ClientError({
    reason: "Denied",
    outcome: "definite",
    peer: "old:9094",
    operation: "connect",
    cause
  })
  assert.strictEqual(failureText(error), `cannot connect to the source's broker old:9094: ${expected}`)
})

it("reports an unreachable broker once, with a readable reason", () => {
  const cause = new ConnectError({ reason: "Refused", host: "old", port: 9092, cause: "ECONNREFUSED" })
  const error = new ClientError({
    reason: "Unreachable",
    outcome: "definite",
    peer: "old:9092",
    operation: "connect",
    cause
  })
  assert.strictEqual(failureText(error), "cannot connect to the source's broker old:9092: connection refused")
})

it.effect("names the field and the fix if the address is a controller's port", () =>
  Effect.gen(function* () {
    const server = new ScriptedServer()
    const making = makeCluster({ bootstrap: [{ host: "old", port: 9093 }], clientId: "tester" })
    const cluster = yield* Effect.provide(making, server.layer)
    const looking = yield* Effect.forkChild(Effect.flip(cluster.viewAfter(0)))
    yield* untilEffect("the server has a request", () => server.requests.length > 0)
    server.answer(ApiVersions, { errorCode: 0, apiKeys: [{ apiKey: ApiVersions.key, minVersion: 0, maxVersion: 4 }] })
    assert.match(failureText(yield* Fiber.join(looking)), /^source\.bootstrap: old:9093: .*controller.*: use the/)
  }).pipe(Effect.scoped)
)

const databaseError = (reason: MetadataError["reason"]) =>
  new MetadataError({ reason, outcome: "definite", operation: "findIndexPage", cause: "" })

const pageError = (reason: IndexPageUnreadable["reason"], cause?: MetadataError) =>
  new IndexPageUnreadable({ reason, topicId: "orders", partition: 0, offset: 0, cause })

it.each([
  ["a damaged index page", true, pageError("Damaged")],
  ["a missing index page", true, pageError("Missing")],
  ["a corrupt database row", true, pageError("Unavailable", databaseError("Corrupt"))],
  ["a segment that no bucket returns", true, new SegmentUnreadable({ segmentId: "old", failures: [] })],
  ["a timeout of an index page", false, pageError("Unavailable", databaseError("TimedOut"))],
  ["an unavailable database", false, databaseError("Unavailable")],
  ["an unavailable source", false, unavailable("Fetch", "the partition has no leader")],
  ["any other failure", false, new MirrorError({ message: "try again" })]
])("takes %s for unreadable data: %s", (_, expected, failure) => {
  assert.strictEqual(isUnreadable(failure), expected)
})
