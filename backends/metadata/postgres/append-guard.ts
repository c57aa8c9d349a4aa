/**
 * Refuses an agent's appends while the database would not survive the loss of a region (durability-rule.ts).
 *
 * The last verdict applies until there is a new one, so a failed query does not stop writes. On PostgreSQL, a verdict
 * belongs to one server and one value of `synchronous_standby_names`, which the append statement compares with its own.
 * After a failover or a reload, no append therefore succeeds until the new setting has been judged.
 */
import { type ServerDurability } from "#core/ports/database-survival.ts"
import { rowsOf, type Run } from "./database.ts"
import { type DurabilityPolicy, failoverOf, refusalOf, type Replication, standbyDurability } from "./durability-rule.ts"
import { refusal } from "./failure.ts"
import { type PostgresServers } from "./servers.ts"
import { readReplication } from "./statements.ts"

type ReplicationRow = Record<"waitsFor" | "connected" | "setup", string> &
  Record<"region" | "failoverSeconds" | "patroniVersion", string | null> &
  Record<"hasPatroni" | "isStandby", boolean>

export const queryReplication = async (
  run: Run,
  servers: PostgresServers
): Promise<Replication & Pick<ReplicationRow, "setup" | "failoverSeconds" | "patroniVersion">> => {
  const row = rowsOf<ReplicationRow>(await run(readReplication))[0]!
  return { ...row, connected: JSON.parse(row.connected), region: row.region ?? servers.primaryRegion }
}

export class AppendGuard {
  /** Only agents set a policy. A command, such as a rebuild, may write to a database that has no standby yet. */
  policy: DurabilityPolicy = { regions: [], isRequired: false, areStandbysRemote: false }
  readonly #servers: PostgresServers
  #refusal: string | undefined
  #setup: string | undefined

  constructor(servers: PostgresServers) {
    this.#servers = servers
  }

  /** Returns why appends are refused, with the fix. */
  readonly refusal = (): string | undefined => this.#refusal

  note(durability: ServerDurability): void {
    this.#refusal = refusalOf(durability, this.policy)
  }

  readonly judgeStandbys = async (run: Run): Promise<ServerDurability> => {
    const replication = await queryReplication(run, this.#servers)
    const durability = standbyDurability(replication, this.policy)
    this.note(durability)
    if (this.policy.isRequired) this.#setup = replication.setup
    return { ...durability, failover: failoverOf(replication, this.#servers.describe(), this.policy) }
  }

  /** Throws a retriable failure if appends are refused. Returns the setup that an append must find, if there is one. */
  admit(): string | undefined {
    if (this.#refusal === undefined) return this.#setup
    throw refusal("Unavailable", `writes to the database are refused: ${this.#refusal}`, "statement")
  }
}
