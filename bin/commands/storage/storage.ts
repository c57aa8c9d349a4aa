/**
 * `meridian storage status` and `undelete`. Any agent can execute them
 * (replication/garbage-collection/storage-command.ts).
 */
import { Effect } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { StorageCommand, type Undeletion } from "#replication/garbage-collection/storage-requests.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { printable, quietly, report } from "../shared/output.ts"
import { storageText } from "./text.ts"

export const status = Effect.fnUntraced(function* (flags: ClusterFlags) {
  const send = yield* connectCommand(flags, StorageCommand)
  return yield* report(yield* send("status", {}), storageText)
}, quietly)

export const undelete = Effect.fnUntraced(function* ({ topic, as, id, ...flags }: ClusterFlags & Undeletion) {
  const send = yield* connectCommand(flags, StorageCommand)
  return yield* report(yield* send("undelete", { topic, as, id }), ({ name, partitions, groups }) => {
    const offsets = groups.length === 0 ? "" : `, and the committed offsets of ${printable(groups.join(", "))}`
    return `topic "${name}" is restored, with ${plural(partitions, "partition")}${offsets}\n`
  })
}, quietly)
