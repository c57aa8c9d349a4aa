/**
 * `meridian region abandon`: gives up the records that were lost with a region, and lists their offsets. Any production
 * agent can execute it (replication/buckets/abandon-command.ts).
 */
import { Effect } from "effect"
import { type AbandonResponse } from "#replication/buckets/abandon-command.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, readClusterTarget, sendClusterCommand } from "../shared/cluster-client.ts"
import { jsonText, print, quietly } from "../shared/output.ts"
import { abandonText, isPending } from "./abandon-text.ts"

export interface AbandonFlags extends ClusterFlags {
  readonly region: string
  readonly dryRun: boolean
  readonly accept: boolean
  readonly json: boolean
}

export const run = Effect.fnUntraced(function* (flags: AbandonFlags): Effect.fn.Return<void, CommandFailed> {
  const { region, dryRun, accept } = flags
  if (dryRun && accept) return yield* invalid("--dry-run and --accept exclude each other: use one of them")
  const response = (yield* sendClusterCommand({
    ...(yield* readClusterTarget(flags)),
    command: "region",
    arguments: { action: accept ? "abandon" : "abandon-preview", region },
    timeoutMs: bucketLimits.abandonCommandMs
  })) as AbandonResponse
  yield* print(flags.json ? jsonText(response) : abandonText(response))
  if (!dryRun && response.losses.some(isPending)) {
    return yield* failed("nothing was changed. To give up these offsets for good, run the command again with --accept")
  }
}, quietly)
