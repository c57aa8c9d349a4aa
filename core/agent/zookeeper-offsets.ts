/**
 * Refuses version 0 of OffsetCommit and OffsetFetch, as Kafka 3.9 does in KRaft mode.
 *
 * These versions keep offsets in ZooKeeper, apart from those of the group's coordinator. A mirror cannot copy them, so a
 * client that was served would find no offsets after a migration, and would silently skip or repeat records.
 */
import { Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { type ServedApi } from "#core/server/dispatcher.ts"
import { type AgentServices } from "./handler.ts"

type Request = RequestOf<typeof OffsetCommit> | RequestOf<typeof OffsetFetch>

/** The fields of a partition in both responses. */
const REFUSED = { errorCode: errorCodes.UNSUPPORTED_VERSION, committedOffset: -1, metadata: "" }

export const unlessInZooKeeper = (
  { clients }: AgentServices,
  api: Api,
  handle: ServedApi["handle"]
): ServedApi["handle"] => {
  if (api.key !== OffsetCommit.key && api.key !== OffsetFetch.key) return handle
  return (request: Request, context) => {
    if (context.apiVersion > 0) return handle(request as never, context)
    clients.noteRefusal(context, api.name, context.apiVersion)
    const topics = (request.topics ?? []).map((topic) => {
      const indexes =
        "partitions" in topic ? topic.partitions.map((each) => each.partitionIndex) : topic.partitionIndexes
      return { name: topic.name, partitions: indexes.map((partitionIndex) => ({ partitionIndex, ...REFUSED })) }
    })
    return Effect.succeed({ topics })
  }
}
