/** `meridian dynamic-config list`, `set` and `remove`. */
import { type ConfigResource, fetchConfigs } from "#core/client/admin/configs.ts"
import { adminCommand, timeoutMs } from "../shared/admin-client.ts"
import { changeConfigs, parseChanges, reportValues } from "../shared/changes.ts"
import { type ClusterFlags } from "../shared/cluster-target.ts"
import { linesText, report, tableOr } from "../shared/output.ts"

type Target = ClusterFlags & { readonly group: string | undefined }

const resourceOf = ({ group }: Target): ConfigResource =>
  group === undefined ? { type: "broker", name: "" } : { type: "group", name: group }

export const list = adminCommand(function* (cluster, flags: Target) {
  const all = yield* fetchConfigs(cluster, resourceOf(flags), timeoutMs)
  const configs = [...all].flatMap(([name, { value, isOwn }]) => (isOwn ? { name, value } : []))
  const rows = configs.map(({ name, value }) => [name, value ?? "(hidden)"])
  return yield* report(configs, () => linesText(tableOr("no config is set", ["config", "value"], rows)))
})

interface ChangeFlags extends Target {
  readonly values?: ReadonlyArray<string>
  readonly names?: ReadonlyArray<string>
  readonly dryRun: boolean
}

export const change = adminCommand(function* (cluster, flags: ChangeFlags) {
  const values = yield* parseChanges(flags.values ?? [], flags.names)
  const changes = yield* changeConfigs(cluster, resourceOf(flags), values, flags.dryRun)
  return yield* reportValues("config", changes, flags.dryRun)
})
