/**
 * `meridian users set | list | delete | import`. These work through an agent, or with `--config` directly in the
 * database.
 *
 * Passwords are hashed in this process. Each command can be stopped at any time and run again.
 */
import { hostname, userInfo } from "node:os"
import { Effect, Layer, type Scope } from "effect"
import * as SystemEntropy from "#backends/entropy.ts"
import { type CommandRefused } from "#core/agent/cluster-commands.ts"
import { withAuthor } from "#core/agent/security/direct-change-audit.ts"
import {
  type ListedCredential,
  listUsers,
  type StoredUser,
  storeUsers,
  type StoreUsers,
  type UserChange
} from "#core/agent/security/users-command.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { credentialProblem, credentialRowOf, type UserCredential } from "#core/security/credentials.ts"
import { credentialsOf } from "#core/security/password-credentials.ts"
import { principalOf, userOf } from "#core/security/principal.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { hasTopology, type TopologySource } from "../../process/topology-source.ts"
import { readPassword } from "../../security/password-input.ts"
import { openToRead } from "../metadata/metadata.ts"
import { type ClusterFlags, readClusterTarget, sendClusterCommand } from "../shared/cluster-client.ts"
import { PLAYGROUND_SERVERS } from "../shared/common-flags.ts"
import { explainLog, SHARD } from "../shared/offline-log.ts"
import { print, printable, quietly } from "../shared/output.ts"
import { readCredentials } from "./import/read-credentials.ts"

interface Target {
  readonly bootstrapServer: string | undefined
  readonly commandConfig: string | undefined
  readonly config: string | undefined
}

export const set = Effect.fnUntraced(function* (
  flags: Target & { readonly name: string; readonly passwordFile: string | undefined; readonly iterations: number }
) {
  const { name: user, iterations } = flags
  if (principalOf(userOf(user)) === user) return yield* invalid(`name: write ${printable(userOf(user))}, without User:`)
  const store = yield* openUsers(flags)
  const password = yield* readPassword(flags.passwordFile)
  const users = yield* usersOf(credentialsOf({ user, password, iterations }))
  const [change] = yield* store.change({ users, replaces: true, isDryRun: false })
  yield* print(`${printable(principalOf(user))} ${change === "replaced" ? "has a new password" : "can log in"}\n`)
}, quietly)

export const list = Effect.fnUntraced(function* (flags: Target) {
  const store = yield* openUsers(flags)
  const lines = Array.from(
    Map.groupBy(yield* store.list, ({ user }) => user),
    ([user, own]) =>
      `${printable(user)}\t${own.map(({ mechanism, iterations }) => `${mechanism} (${iterations} iterations)`).join(", ")}\n`
  )
  yield* print(lines.length === 0 ? "there are no users\n" : lines.toSorted().join(""))
}, quietly)

export const remove = Effect.fnUntraced(function* (flags: Target & { readonly name: string }) {
  const store = yield* openUsers(flags)
  const deletion = { users: [{ user: flags.name, credentials: [] }], replaces: true }
  // A dry run checks that the user exists. The deletion itself cannot, because a retried deletion also finds no user.
  const [change] = yield* store.change({ ...deletion, isDryRun: true })
  if (change === "unchanged")
    return yield* invalid(`there is no user ${JSON.stringify(flags.name)}: see \`meridian users list\``)
  yield* store.change({ ...deletion, isDryRun: false })
  yield* print(`${printable(principalOf(flags.name))} can no longer log in; its ACLs and open connections remain\n`)
}, quietly)

export const importUsers = Effect.fnUntraced(function* (
  flags: Target & { readonly path: string; readonly replace: boolean; readonly dryRun: boolean }
) {
  const all = yield* usersOf(yield* readCredentials(flags.path))
  const store = yield* openUsers(flags)
  const counts: Record<UserChange, number> = { created: 0, replaced: 0, unchanged: 0, kept: 0 }
  for (const users of batchesOf(all)) {
    const changes = yield* store.change({ users, replaces: flags.replace, isDryRun: flags.dryRun })
    for (const change of changes) counts[change]++
    yield* print(changes.map((change, index) => `${change.padEnd(10)} ${printable(users[index]!.user)}\n`).join(""))
  }
  const summary = Object.entries(counts).map(([change, count]) => `${count} ${change}`)
  yield* print(`${flags.dryRun ? "dry run, nothing is changed: " : ""}${summary.join(", ")}\n`)
  if (counts.kept > 0)
    yield* print("users marked kept already have different credentials here: --replace overwrites them with Kafka's\n")
}, quietly)

/** Validates all credentials before the first one is stored. */
const usersOf = (
  credentials: ReadonlyArray<UserCredential>
): Effect.Effect<ReadonlyArray<StoredUser>, CommandFailed> => {
  const problem = credentials.map(credentialProblem).find((each) => each !== undefined)
  if (problem !== undefined) return invalid(problem)
  const encoded = (credential: UserCredential) => ({
    mechanism: credential.mechanism,
    value: credentialRowOf(credential)[1]
  })
  const byUser = Map.groupBy(credentials, ({ user }) => user)
  return Effect.succeed(Array.from(byUser, ([user, own]) => ({ user, credentials: own.map(encoded) })))
}

const batchesOf = (users: ReadonlyArray<StoredUser>): ReadonlyArray<ReadonlyArray<StoredUser>> => {
  const batches: Array<Array<StoredUser>> = []
  let bytesLeft = 0
  for (const user of users) {
    const bytes = Buffer.byteLength(JSON.stringify(user))
    if (bytes > bytesLeft) {
      batches.push([])
      bytesLeft = programLimits.userBatchBytes
    }
    batches.at(-1)!.push(user)
    bytesLeft -= bytes
  }
  return batches
}

interface UserStore {
  readonly list: Effect.Effect<ReadonlyArray<ListedCredential>, CommandFailed>
  readonly change: (request: StoreUsers) => Effect.Effect<ReadonlyArray<UserChange>, CommandFailed>
}

const openUsers = ({
  config,
  bootstrapServer,
  commandConfig
}: Target): Effect.Effect<UserStore, CommandFailed, Scope.Scope> => {
  if (hasTopology(config) && bootstrapServer === undefined && commandConfig === undefined) return openInDatabase(config)
  return config === undefined
    ? openThroughAgents({ bootstrapServer: bootstrapServer ?? PLAYGROUND_SERVERS, commandConfig })
    : invalid(
        "--config connects to the database, but --bootstrap-server and --command-config connect to an agent: use only one of the two"
      )
}

const openThroughAgents = (flags: ClusterFlags): Effect.Effect<UserStore, CommandFailed> =>
  Effect.map(readClusterTarget(flags), (target) => {
    const send = <A>(command: string, args = {}) =>
      sendClusterCommand({
        ...target,
        command,
        arguments: args,
        timeoutMs: programLimits.usersCommandMs
      }) as Effect.Effect<A, CommandFailed>
    return { list: send("list-users"), change: (request) => send("store-users", request) } satisfies UserStore
  })

const openInDatabase = Effect.fnUntraced(function* (
  config: TopologySource
): Effect.fn.Return<UserStore, CommandFailed, Scope.Scope> {
  const store = yield* openToRead(yield* readTopology(config))
  const followed = Layer.provide(FollowedLog.layer({ shard: SHARD }), [
    Layer.succeed(MetadataStore, store),
    SystemEntropy.layer
  ])
  const log = yield* Layer.build(followed).pipe(
    Effect.flatMap((context) => Effect.provide(directLog, context)),
    Effect.mapError(explainLog)
  )
  const entropy = yield* Effect.provide(Entropy, SystemEntropy.layer)
  const actor = { principal: `Database:${systemUser()}`, peer: hostname(), changedAt: new Date().toISOString() }
  const changer = { log: withAuthor(log, actor, entropy.uuid), entropy, actor }
  return {
    list: Effect.mapError(listUsers(log), explainRefusal),
    change: (request) => Effect.mapError(storeUsers(changer, request), explainRefusal)
  }
})

/** In a container the user often has only a numeric id. */
const systemUser = (): string => {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? "unknown")
  }
}

const explainRefusal = ({ reason, message }: CommandRefused): CommandFailed =>
  reason === "invalid" ? invalid(message) : failed(message)
