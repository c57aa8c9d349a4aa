/**
 * `meridian region abandon`: gives up the records that were lost with a region, and lists their offsets. Any production
 * agent can execute it (replication/buckets/abandon-command.ts).
 */
import { Effect } from "effect"
import { RegionCommand } from "#replication/buckets/region-requests.ts"
import { invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { quietly, report } from "../shared/output.ts"
import { abandonText, isPending } from "./abandon-text.ts"

interface AbandonFlags extends ClusterFlags {
  readonly region: string
  readonly dryRun: boolean
  readonly accept: boolean
}

export const run = Effect.fnUntraced(function* (flags: AbandonFlags) {
  const { region, dryRun, accept } = flags
  if (dryRun && accept) return yield* invalid("--dry-run and --accept exclude each other: use one of them")
  const send = yield* connectCommand(flags, RegionCommand)
  const response = yield* send(accept ? "abandon" : "abandon-preview", { region })
  return yield* report(response, abandonText, !dryRun && response.losses.some(isPending) ? NOT_ACCEPTED : undefined)
}, quietly)

const NOT_ACCEPTED = "nothing was changed. To give up these offsets for good, run the command again with --accept"
