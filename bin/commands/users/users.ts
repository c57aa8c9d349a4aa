/**
 * `meridian users set | list | delete | import`. These work through an agent, or with `--config` directly in the
 * database.
 *
 * Passwords are hashed in this process. Each command can be stopped at any time and run again.
 */
import { hostname, userInfo } from "node:os"
import { Context, Effect, Layer, type Scope } from "effect"
import * as SystemEntropy from "#backends/entropy.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { type CommandRefused } from "#core/server/cluster-commands.ts"
import { withAuthor } from "#core/security/requests/direct-change-audit.ts"
import {
  type ListedCredential,
  listUsers,
  type StoredUser,
  storeUsers,
  type StoreUsers,
  type UserChange,
  UsersCommand
} from "#core/security/requests/users-command.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import {
  credentialProblem,
  credentialRowOf,
  credentialsOf,
  type UserCredential
} from "#core/security/authentication/credentials.ts"
import { principalOf, userOf } from "#core/security/rules/principal.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { readTopology } from "../../process/topology-file.ts"
import { hasTopology, type TopologySource } from "../../process/topology-source.ts"
import { readPassword } from "../../security/user-password.ts"
import { openToRead } from "../metadata/metadata.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { archiveOwnChange, refuseReplacedDatabase } from "../shared/offline-archive.ts"
import { explainLog, SHARD } from "../shared/offline-log.ts"
import { dryRunNote, print, printable, quietly, report } from "../shared/output.ts"
import { readCredentials } from "./import/read-credentials.ts"

type Target = ClusterFlags & { readonly config: string | undefined }

export const set = Effect.fnUntraced(function* (
  flags: Target & { readonly name: string; readonly passwordFile: string | undefined; readonly iterations: number }
) {
  const { name: user, iterations } = flags
  if (principalOf(userOf(user)) === user) return yield* invalid(`name: write ${printable(userOf(user))}, without User:`)
  const store = yield* openUsers(flags)
  const password = yield* readPassword(flags.passwordFile)
  const users = yield* usersOf(credentialsOf({ user, password, iterations }))
  const [change] = yield* store.change({ users, replaces: true, isDryRun: false })
  const outcome = change === "replaced" ? "has a new password" : "can log in"
  return yield* report({ user, change }, () => `${printable(principalOf(user))} ${outcome}\n`)
}, quietly)

export const list = Effect.fnUntraced(function* (flags: Target) {
  const store = yield* openUsers(flags)
  const credentials = yield* store.list
  const lines = Array.from(
    Map.groupBy(credentials, ({ user }) => user),
    ([user, own]) =>
      `${printable(user)}\t${own.map(({ mechanism, iterations }) => `${mechanism} (${iterations} iterations)`).join(", ")}\n`
  )
  return yield* report(credentials, () => lines.toSorted().join("") || "there are no users\n")
}, quietly)

export const remove = Effect.fnUntraced(function* (
  flags: Target & { readonly name: string; readonly dryRun: boolean }
) {
  const { name: user, dryRun: isDryRun } = flags
  const store = yield* openUsers(flags)
  const deletion = { users: [{ user, credentials: [] }], replaces: true }
  // A dry run checks that the user exists. The deletion itself cannot, because a retried deletion also finds no user.
  const [change] = yield* store.change({ ...deletion, isDryRun: true })
  if (change === "unchanged")
    return yield* invalid(`there is no user ${JSON.stringify(user)}: see \`meridian users list\``)
  if (!isDryRun) yield* store.change({ ...deletion, isDryRun: false })
  const outcome = `${isDryRun ? "would be deleted" : "can no longer log in"}; its ACLs and open connections remain`
  return yield* report({ user, isDryRun }, () => `${printable(principalOf(user))} ${outcome}\n${dryRunNote(isDryRun)}`)
}, quietly)

export const importUsers = Effect.fnUntraced(function* (
  flags: Target & { readonly path: string; readonly replace: boolean; readonly dryRun: boolean }
) {
  const all = yield* usersOf((yield* readCredentials(flags.path)).map((each) => ({ ...each, isSeparate: true })))
  const store = yield* openUsers(flags)
  const changed: Record<UserChange, Array<string>> = { created: [], replaced: [], unchanged: [], kept: [] }
  const bytesOf = (user: StoredUser): number => Buffer.byteLength(JSON.stringify(user))
  for (const users of groupsWithin(all, bytesOf, programLimits.userBatchBytes)) {
    const changes = yield* store.change({ users, replaces: flags.replace, isDryRun: flags.dryRun })
    for (const [index, change] of changes.entries()) changed[change].push(users[index]!.user)
    yield* print(changes.map((change, index) => `${change.padEnd(10)} ${printable(users[index]!.user)}\n`).join(""))
  }
  const counts = Object.entries(changed).map(([change, { length }]) => `${length} ${change}`)
  const summary = `${flags.dryRun ? "dry run, nothing is changed: " : ""}${counts.join(", ")}\n`
  const advice = "users marked kept already have different credentials here: --replace overwrites them with Kafka's\n"
  return yield* report({ ...changed, isDryRun: flags.dryRun }, ({ kept }) => summary + (kept.length > 0 ? advice : ""))
}, quietly)

/** Validates all credentials before the first one is stored. */
const usersOf = Effect.fnUntraced(function* (credentials: ReadonlyArray<UserCredential>) {
  const problem = credentials.map(credentialProblem).find((each) => each !== undefined)
  if (problem !== undefined) return yield* invalid(problem)
  const encoded = (each: UserCredential) => ({ mechanism: each.mechanism, value: credentialRowOf(each)[1] })
  const byUser = Map.groupBy(credentials, ({ user }) => user)
  return Array.from(byUser, ([user, own]): StoredUser => ({ user, credentials: own.map(encoded) }))
})

interface UserStore {
  readonly list: Effect.Effect<ReadonlyArray<ListedCredential>, CommandFailed>
  readonly change: (request: StoreUsers) => Effect.Effect<ReadonlyArray<UserChange>, CommandFailed>
}

const openUsers = Effect.fnUntraced(function* (
  target: Target
): Effect.fn.Return<UserStore, CommandFailed, Scope.Scope> {
  const { config, bootstrapServer, commandConfig } = target
  if (hasTopology(config) && (bootstrapServer ?? commandConfig) === undefined) return yield* openInDatabase(config)
  if (config !== undefined) {
    return yield* invalid(
      "--config connects to the database, but --bootstrap-server and --command-config connect to an agent: use only one of the two"
    )
  }
  const send = yield* connectCommand(target, UsersCommand)
  return { list: send("list", {}), change: (request) => send("store", request) }
})

const openInDatabase = Effect.fnUntraced(function* (
  config: TopologySource
): Effect.fn.Return<UserStore, CommandFailed, Scope.Scope> {
  const topology = yield* readTopology(config)
  const store = yield* openToRead(topology)
  const followed = Layer.provideMerge(FollowedLog.layer({ shard: SHARD }), [
    Layer.succeed(MetadataStore, store),
    SystemEntropy.layer
  ])
  const context = yield* Effect.mapError(Layer.build(followed), explainLog)
  const log = yield* Effect.mapError(Effect.provide(directLog, context), (error) =>
    error._tag === "LogNotMigrated" ? invalid(error.message) : explainLog(error)
  )
  const entropy = Context.get(context, Entropy)
  const check = yield* Effect.cached(Effect.provide(refuseReplacedDatabase(topology), context))
  const archive = Effect.provide(archiveOwnChange(topology), context)
  const actor = { principal: `Database:${systemUser()}`, peer: hostname(), changedAt: new Date().toISOString() }
  const changer = { log: withAuthor(log, actor, entropy.uuid), entropy, actor }
  return {
    list: Effect.mapError(listUsers(log), explainRefusal),
    change: (request) => {
      const change = Effect.mapError(storeUsers(changer, request), explainRefusal)
      return request.isDryRun ? change : Effect.andThen(check, Effect.tap(change, archive))
    }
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
