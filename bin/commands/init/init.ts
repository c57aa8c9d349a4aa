/** `meridian init`: applies the flags or the answers to a deployment's layout, and writes the deployment. */
import { randomUUID } from "node:crypto"
import { join, resolve } from "node:path"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { Clock, Effect } from "effect"
import { showValue } from "#core/config/problem.ts"
import { overridesOf } from "#core/config/setting-sources.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { invalid } from "../../process/command-failed.ts"
import { wrongSettings } from "../../process/topology-file.ts"
import { linesText, listed, report, textTable } from "../shared/output.ts"
import { bootstrapServersOf } from "./client-file.ts"
import { renderForMachines, renderForOneMachine } from "./compose.ts"
import { targetProblems } from "./containers.ts"
import { addBucketCredentials, addDatabaseCredentials, type GivenCredentials, readVariables } from "./credentials.ts"
import { withPostgresVersion } from "./database.ts"
import { buildDeployment, refuse } from "./deployment.ts"
import { CLIENT_FILE, readSaved, readSecrets, writeDirectory } from "./directory.ts"
import type { InitFlags } from "./flags.ts"
import { renderHelm } from "./helm.ts"
import { changeProblems, layoutProblems } from "./layout-problems.ts"
import { changeLayout, emptyLayout, includesMachine, type LayoutChanges } from "./layout.ts"
import { withOneMachine } from "./one-machine.ts"
import { askForLayout } from "./questions.ts"
import { SECRETS_FOLDER, Secrets } from "./secrets.ts"
import { renderSystemd } from "./systemd.ts"

const TARGETS = {
  systemd: renderSystemd,
  compose: renderForMachines,
  "compose-local": renderForOneMachine,
  helm: renderHelm
}

const REGION_AND_VALUE = /^(?:\s*([^=:/]+?)\s*=)?\s*(.*?)\s*$/s

const splitRegion = (written: string): readonly [region: string | undefined, value: string] => {
  const [, region, value] = REGION_AND_VALUE.exec(written)!
  return [region, value!]
}

const byRegion = (flag: string, form: string, values: ReadonlyArray<string>) =>
  Effect.forEach(values, (written) => {
    const [region, value] = splitRegion(written)
    return region === undefined || value === ""
      ? invalid(`${flag} ${showValue(written)}: write REGION=${form}`)
      : Effect.succeed([region, value] as const)
  })

const readChanges = Effect.fnUntraced(function* (flags: InitFlags, isNew: boolean, secrets: Secrets) {
  const { overrides, problems } = overridesOf({}, flags.settings)
  if (problems.length > 0) return yield* wrongSettings(problems)
  const credentials: Array<GivenCredentials> = []
  for (const [region, source] of flags.credentials.map(splitRegion))
    credentials.push({ region, variables: yield* readVariables(source) })
  const databaseUrl = flags.databaseUrl && (yield* addDatabaseCredentials(flags.databaseUrl, secrets))
  const isAsking = isNew && flags.machines.length + flags.buckets.length === 0 && process.stdin.isTTY
  const answers = isAsking ? yield* Effect.provide(askForLayout(credentials.length > 0), NodeServices.layer) : undefined
  const machines = (yield* byRegion("--machine", "ADDRESS", flags.machines)).flatMap(([region, value]) =>
    value.split(/\s*,\s*/).map((address) => ({ region, address }))
  )
  const buckets = (yield* byRegion("--bucket", "URL", flags.buckets)).map(([region, url]) => ({ region, url }))
  const { cluster, image, postgresVersion, removed } = flags
  const additions = { machines: answers?.machines ?? machines, buckets: answers?.buckets ?? buckets }
  const changes: LayoutChanges = { cluster, image, databaseUrl, postgresVersion, removed, ...additions }
  const settings = Object.fromEntries(overrides.map(({ name, value }) => [name, value]))
  return { changes, settings, credentials: [...credentials, ...(answers?.credentials ?? [])] }
})

const shellWord = (text: string): string => (/^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`)

export const run = Effect.fnUntraced(function* (flags: InitFlags) {
  const { dir } = flags
  const saved = yield* readSaved(dir)
  const target = saved?.layout.target ?? flags.target ?? "systemd"
  // Another target would start a second set of services, with an empty database.
  if (target !== (flags.target ?? target))
    return yield* invalid(`--target: ${dir} is a deployment for ${target}: give --dir another directory`)
  const isOneMachine = target === "compose-local"
  const secrets = new Secrets(yield* readSecrets(dir), yield* Clock.currentTimeMillis)
  const { changes, settings, credentials } = yield* readChanges(flags, saved === undefined && !isOneMachine, secrets)
  const before = saved?.layout ?? emptyLayout(randomUUID(), target, flags.cluster)
  const changed = yield* addBucketCredentials(changeLayout(before, changes), credentials, secrets)
  const layout = withPostgresVersion(isOneMachine ? withOneMachine(changed, secrets) : changed)
  yield* refuse([...targetProblems(layout, changes)])
  yield* refuse([...layoutProblems(layout), ...changeProblems(before, layout, changes, saved?.deployed)])
  const deployment = yield* buildDeployment(layout, settings, { dir, saved, secrets })
  const { files, commands } = TARGETS[target](deployment, shellWord(join(dir, target)))
  yield* writeDirectory(dir, deployment, secrets, files)

  const profile = resolve(dir, CLIENT_FILE)
  const result = {
    cluster: layout.cluster,
    directory: resolve(dir),
    profile,
    machines: layout.machines.map((each) => ({ ...each, hasDatabase: includesMachine(layout.databaseMachines, each) })),
    bootstrapServers: bootstrapServersOf(layout),
    newSecrets: [...secrets.added.keys()],
    warnings: topologyWarnings(deployment.topology),
    next: [...commands, `export MERIDIAN_PROFILE=${shellWord(profile)}`, "meridian status"]
  }
  const wrote = `Wrote the cluster ${layout.cluster} to ${dir}. Back up the directory, and keep ${join(dir, SECRETS_FOLDER)} confidential.`
  const runs = result.machines.map((each) => [
    each.region,
    each.address,
    each.hasDatabase ? "agent, database" : "agent"
  ])
  const servers = result.bootstrapServers.map((each) => [each.region, each.servers])
  const tables = [
    textTable(["REGION", "MACHINE", "RUNS"], runs),
    textTable(["CLIENTS IN", "BOOTSTRAP SERVERS"], servers)
  ]
  return yield* report(result, ({ warnings, next }) =>
    linesText([wrote], ...tables, listed("Warnings", warnings), listed("Next", next))
  )
})
