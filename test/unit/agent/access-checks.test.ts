/**
 * Goal: an agent that is behind the log neither denies a right that was just given, nor passes on what it cannot check; commands
 * need the right that fits what they do. Method: handlers over a log whose barrier brings the ACLs.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeHandlerLookup, requestOf } from "#core/server/cluster-commands.ts"
import { confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { offsetCommit } from "#core/agent/handlers/08-offset-commit.ts"
import { clusterCommand } from "#core/agent/handlers/20000-cluster-command.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { ClientsCommand } from "#reports/clients/client-requests.ts"
import { StatusCommand } from "#reports/status/status-request.ts"
import { RegionCommand } from "#replication/buckets/region-requests.ts"
import { MirrorCommand } from "#replication/mirror/mirror-requests.ts"
import { SnapshotCommand } from "#replication/snapshots/snapshot-requests.ts"
import { aclOf, authorizerOf } from "../../samples/acls.ts"

const context = { apiVersion: 10, principal: "User:ann", peer: "10.0.0.1:1", clientId: "c" } as RequestContext

/** Every declared request succeeds. */
const findHandler = makeHandlerLookup(
  [StatusCommand, ClientsCommand, MirrorCommand, SnapshotCommand, RegionCommand].flatMap((command) =>
    Object.keys(command.actions).map((action) => ({ ...requestOf(command, action), run: () => Effect.void }))
  )
)

/** It knows every name of a topic and no id, and has no coordinator. */
const behind = (line: string): AgentServices => {
  const authorizer = authorizerOf("enforce")
  const barrier = Effect.sync(() => authorizer.policy.index.add(aclKey(aclOf(line))))
  const state = { topicByName: () => ({ partitions: [] }), topicById: () => undefined }
  return {
    authorizer,
    findHandler,
    archive: { forChanges: Effect.void },
    log: { state, barrier }
  } as unknown as AgentServices
}

describe("an agent that is behind the log", () => {
  it.effect("catches up before it denies a topic", () =>
    Effect.gen(function* () {
      const { log, authorizer } = behind("Allow ann Write Topic t")
      const access = authorizer!.accessOf(context, "Produce")
      yield* confirmIfMissingOrDenied(log, access, "Write", [{ name: "t", topicId: UUID_ZERO }])
      assert.isTrue(access.authorize("Write", topicResource("t")))
      assert.isEmpty(authorizer!.audit.denials())
    })
  )

  it.effect("catches up before it denies a group, and passes on no offset of a topic id that it cannot name", () =>
    Effect.gen(function* () {
      const topics = [{ name: "", topicId: "7".repeat(32), partitions: [{ partitionIndex: 0 }] }]
      const answer = yield* offsetCommit.make(behind("Allow ann Read Group g"))(
        { groupId: "g", topics } as never,
        context
      )
      assert.nestedPropertyVal(answer, "topics[0].partitions[0].errorCode", errorCodes.UNKNOWN_TOPIC_ID)
    })
  )
})

describe("a cluster command", () => {
  it.effect.each([
    ["status", undefined, "Describe,Alter"],
    ["clients", "list", "Describe,Alter"],
    ["clients", "list-own", "Describe,Alter"],
    ["mirror", "observations", "Describe,Alter"],
    ["mirror", "list", "Describe,Alter"],
    ["mirror", "plan", "Describe,Alter"],
    ["mirror", "apply", "Alter"],
    ["mirror", "verify", "Alter"],
    ["mirror", "confirm-owner-preview", "Alter"],
    ["snapshot", "list", "Describe,Alter"],
    ["snapshot", "show", "Describe,Alter"],
    ["snapshot", "create", "Alter"],
    ["snapshot", "delete", "Alter"],
    ["region", "watch", "Describe,Alter"],
    ["region", "abandon-preview", "Describe,Alter"],
    ["region", "abandon", "Alter"],
    ["region", "drain", "Alter"]
  ] as const)("%s %s is allowed by %s", ([command, action, expected]) =>
    Effect.gen(function* () {
      const request = { command, arguments: JSON.stringify({ action }) }
      for (const operation of ["AlterConfigs", "Describe", "Alter"]) {
        const answer = yield* clusterCommand.make(behind(`Allow ann ${operation} Cluster`))(request, context)
        assert.propertyVal(
          answer,
          "errorCode",
          expected.includes(operation) ? errorCodes.NONE : errorCodes.CLUSTER_AUTHORIZATION_FAILED,
          operation
        )
      }
    })
  )
})
