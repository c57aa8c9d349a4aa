/** `meridian users` and `meridian acls denials`. No client logs in, so the checks compare the responses with what was done. */
import { Effect } from "effect"
import { type ListedCredential, type StoredUser, type UserChange } from "#core/security/requests/users-command.ts"
import { type AgentDenials } from "#core/security/authorization/denial-report.ts"
import { credentialRowOf } from "#core/security/authentication/credentials.ts"
import { insist, send } from "./requests.ts"
import { type SwarmUser } from "./swarm.ts"

const [FIRST, SECOND] = [4_096, 8_192]

/** The number of iterations identifies a password, because `users list` shows it. */
const STEPS = [
  { command: "users set", iterations: FIRST, replaces: true, isDryRun: false, expected: FIRST },
  { command: "users import", iterations: SECOND, replaces: false, isDryRun: false, expected: FIRST },
  { command: "users import", iterations: SECOND, replaces: true, isDryRun: true, expected: FIRST },
  { command: "users import", iterations: SECOND, replaces: true, isDryRun: false, expected: SECOND },
  { command: "users delete", iterations: undefined, replaces: true, isDryRun: false, expected: undefined }
]

const storedUserOf = (user: string, iterations: number | undefined): StoredUser => {
  if (iterations === undefined) return { user, credentials: [] }
  const [mechanism, key] = ["SCRAM-SHA-256", Buffer.alloc(32, user)] as const
  const [, value] = credentialRowOf({ user, mechanism, iterations, salt: key, storedKey: key, serverKey: key })
  return { user, credentials: [{ mechanism, value }] }
}

/** Creates, changes and deletes a new user. Another agent must list each confirmed change. */
export const manageUser = Effect.fnUntraced(function* (operator: SwarmUser) {
  const {
    swarm: { coverage, model },
    client
  } = operator
  const name = client.process.entropy.uuid()
  for (const { command, iterations, expected, ...flags } of STEPS) {
    const users = [storedUserOf(name, iterations)]
    const changes = yield* send<ReadonlyArray<UserChange>>(operator, "store-users", { users, ...flags })
    // A request without a response may take effect at any later time.
    if (changes === undefined) return
    yield* client.close
    const listed = yield* send<ReadonlyArray<ListedCredential>>(operator, "list-users")
    if (listed === undefined) return
    coverage.used.add(command).add("users list")
    coverage.observe("users")
    const found = listed.find(({ user }) => user === name)?.iterations
    if (found !== expected)
      model.violate("claimed", "the list of users contradicts a confirmed command", "", {
        command,
        changes,
        expected,
        found
      })
  }
})

/** There are no ACLs, so a complete list of denials must have each topic that a client has just written to. */
export const testDenials = Effect.fnUntraced(function* (user: SwarmUser, topics: ReadonlyArray<string>) {
  const { swarm } = user
  const reports = yield* insist(send<ReadonlyArray<AgentDenials>>(user, "denials"))
  if (reports.some((report) => "why" in report)) return
  swarm.coverage.used.add("acls denials")
  const denials = reports.flatMap((report) => ("why" in report ? [] : report.denials))
  if (denials.length > 0) swarm.coverage.observe("shadow-acls")
  for (const topic of topics) {
    swarm.count("claims that all denials are listed")
    if (!denials.some(({ resourceName, operation }) => resourceName === topic && operation === "Write"))
      swarm.model.violate("claimed", "the list of denials lacks a write that no ACL allows", topic)
  }
})
