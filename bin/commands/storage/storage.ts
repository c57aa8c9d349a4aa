/**
 * `meridian storage status` and `undelete`. Any agent can execute them
 * (replication/garbage-collection/storage-command.ts).
 */
import { Effect } from "effect"
import { agentLimits } from "#core/agent/limits.ts"
import { plural } from "#core/model/text/formatting.ts"
import { type StorageStatus, type Undeleted } from "#replication/garbage-collection/storage-command.ts"
import { type CommandFailed } from "../../process/command-failed.ts"
import { type ClusterFlags, readClusterTarget, sendClusterCommand } from "../shared/cluster-client.ts"
import { jsonText, print, printable, quietly } from "../shared/output.ts"
import { storageText } from "./text.ts"

export const status = (flags: ClusterFlags & { readonly json: boolean }): Effect.Effect<void, CommandFailed> =>
  quietly(
    Effect.flatMap(send(flags, { action: "status" }), (response) =>
      print(flags.json ? jsonText(response) : storageText(response as StorageStatus))
    )
  )

interface UndeleteFlags extends ClusterFlags {
  readonly topic: string
  readonly as?: string | undefined
  readonly id?: string | undefined
}

export const undelete = (flags: UndeleteFlags): Effect.Effect<void, CommandFailed> =>
  quietly(
    Effect.flatMap(send(flags, { action: "undelete", topic: flags.topic, as: flags.as, id: flags.id }), (response) => {
      const { name, partitions, groups } = response as Undeleted
      const positions = groups.length === 0 ? "" : `, and the committed offsets of ${printable(groups.join(", "))}`
      return print(`topic "${name}" is restored, with ${plural(partitions, "partition")}${positions}\n`)
    })
  )

const send = (flags: ClusterFlags, args: Readonly<Record<string, unknown>>) =>
  Effect.flatMap(readClusterTarget(flags), (target) =>
    sendClusterCommand({ ...target, command: "storage", arguments: args, timeoutMs: agentLimits.clusterCommandMs })
  )
