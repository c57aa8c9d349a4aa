/** The model of a deployment, from which each target writes its files. It has no path or command of any target. */
import { join, normalize, relative, resolve } from "node:path"
import { Effect, Result } from "effect"
import { formDigest, topologyForm } from "#regions/topology/form.ts"
import { readReferences, referencesIn } from "#regions/topology/references.ts"
import { type Problem, problemText } from "#core/config/problem.ts"
import { parseDocument } from "#regions/topology/schema.ts"
import { parseTopology, type Topology } from "#regions/topology/topology.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { changedClientText, newClientText } from "./client-file.ts"
import { addDatabaseSecrets, buildDatabaseNodes, type DatabaseNode } from "./database.ts"
import { type Layout } from "./layout.ts"
import { SECRETS_FOLDER, secretPath, secretReference, type Secrets } from "./secrets.ts"
import { addClusterSecrets, secretNamesIn, type Settings, topologyTextOf } from "./topology.ts"

export const TOPOLOGY_FILE = "topology.yaml"

export interface Deployment {
  readonly layout: Layout
  /** The text refers to each of `agentSecrets` as `secrets/NAME`. `withSecretsIn` (topology.ts) changes the folder. */
  readonly topologyText: string
  readonly topology: Topology
  /** The secrets that an agent needs, by name. */
  readonly agentSecrets: Readonly<Record<string, string>>
  /** The list is empty if the cluster uses an existing database. */
  readonly databaseNodes: ReadonlyArray<DatabaseNode>
  readonly clientText: string
}

/** What an earlier run has written. The user may have edited or deleted the two texts. */
export interface Saved {
  readonly layout: Layout
  /** The layout that deploy.sh last brought to all machines. */
  readonly deployed: Layout | undefined
  readonly topologyText: string | undefined
  readonly clientText: string | undefined
}

/** Returns what /ready reports for an agent that uses this text. */
export const topologyDigestOf = (text: string): string => formDigest(topologyForm(parseDocument(text).document!))

export const tokenFileOf = ({ security }: Topology): string =>
  referencesIn(security.httpToken?.written ?? "")[0]?.name ?? "/dev/null"

/** Fails with all problems at once. */
export const refuse = (problems: ReadonlyArray<string>): Effect.Effect<void, CommandFailed> =>
  problems.length === 0
    ? Effect.void
    : invalid(["nothing was written:", ...new Set(problems)].join(problems.length === 1 ? " " : "\n  "))

/** Adds the secrets that the layout needs to `secrets`. The layout must be valid. */
export const buildDeployment = Effect.fnUntraced(function* (
  layout: Layout,
  settings: Settings,
  { dir, saved, secrets }: { readonly dir: string; readonly saved: Saved | undefined; readonly secrets: Secrets }
): Effect.fn.Return<Deployment, CommandFailed> {
  const file = join(dir, TOPOLOGY_FILE)
  const inFile = (problems: ReadonlyArray<Problem>) => problems.map((problem) => `${file}: ${problemText(problem)}`)
  if (saved === undefined) addClusterSecrets(layout, secrets)
  if (saved === undefined && layout.databaseUrl === undefined) addDatabaseSecrets(layout, secrets)
  if (saved?.topologyText !== undefined) yield* refuse(inFile(parseDocument(saved.topologyText).problems))
  const topologyText = topologyTextOf(layout, settings, saved)
  const clientText =
    saved?.clientText === undefined
      ? newClientText(layout, secrets)
      : changedClientText(saved.clientText, saved.layout, layout)
  const agentSecrets = Object.fromEntries(secretNamesIn(topologyText).map((name) => [name, secrets.get(name)]))
  const databaseNodes = buildDatabaseNodes(layout, secrets)
  const isCopied = (path: string): boolean => Object.keys(agentSecrets).map(secretPath).includes(normalize(path))
  const notCopied = (written: string): string =>
    `${file}: ${written} would not reach the machines: put it into a file in ${join(dir, SECRETS_FOLDER)}, and refer to that as ${secretPath("NAME")}`
  const foreign = referencesIn(JSON.stringify(parseDocument(topologyText).document ?? {})).filter(
    ({ kind, name }) => kind === "env" || !isCopied(name)
  )
  yield* refuse([...secrets.problems, ...foreign.map(({ kind, name }) => notCopied(`\${${kind}:${name}}`))])

  const place = { directory: dir, environment: {} }
  const references = new Map(yield* Effect.promise(() => readReferences(topologyText, place)))
  for (const [name, text] of secrets.added) references.set(secretReference(name), { text })
  const parsed = parseTopology(topologyText, resolve(file), references)
  yield* refuse(Result.isFailure(parsed) ? inFile(parsed.failure.problems) : [])
  const topology = Result.getOrThrow(parsed)
  yield* refuse(pemFilesOf(topology, dir).flatMap((path) => (isCopied(path) ? [] : notCopied(path))))
  const { jwksUrl } = topology.settings
  if (jwksUrl.startsWith("file:"))
    yield* refuse([`${file}: ${jwksUrl} would not reach the machines: write the https:// URL of the key set`])
  return { layout, topologyText, topology, agentSecrets, databaseNodes, clientText }
})

/** Returns the certificates and keys that a topology names by a path instead of a reference. */
const pemFilesOf = ({ security, metadata }: Topology, dir: string): ReadonlyArray<string> => [
  ...[security.tls, security.peers?.tls].flatMap((tls) =>
    [tls?.certificate, tls?.key, tls?.ca].flatMap((path) => path ?? [])
  ),
  ...(metadata.kind === "postgres" ? metadata.endpoints : [])
    .flatMap(({ caFile, certificateFile, keyFile }) => [caFile, certificateFile, keyFile])
    .flatMap((path) => (typeof path === "string" && path !== "system" ? relative(dir, path) : []))
]
