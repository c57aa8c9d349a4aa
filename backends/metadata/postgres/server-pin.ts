/**
 * Keeps a recovery on the PostgreSQL server that ran its first statement.
 *
 * An asynchronous standby has a prefix of the writes. If no statement reaches the standby after its promotion, a
 * failover is as safe as a crash, after which the recovery can resume.
 *
 * A direct connection ends with its server, so one check is enough. A pooler may choose another server for every
 * transaction, so each statement shares a transaction with its own check.
 */
import { type PostgresConnection } from "./connection.ts"
import { type Run } from "./database.ts"
import { refusal } from "./failure.ts"
import { logStatements, transactionStatements } from "./statements.ts"

const FAILED_OVER =
  "the server has restarted or a standby was promoted, so it may lack the last writes of this command: run the command again"

/** Returns a function that runs statements on the connection, and fails if they would reach another server. */
export const makeServerPin = (): ((connection: PostgresConnection, run: Run) => Run) => {
  const checked = new WeakSet<PostgresConnection>()
  let pinnedId: unknown
  return (connection, run) =>
    async (statement, ...values) => {
      if (connection.facts.dialect.name !== "postgres" || checked.has(connection))
        return await run(statement, ...values)
      try {
        await run(transactionStatements.begin)
        const id = (await run(logStatements.serverId)).rows[0]!["id"]
        pinnedId ??= id
        if (id !== pinnedId) throw refusal("Unavailable", FAILED_OVER, "connection")
        const result = await run(statement, ...values)
        await run(transactionStatements.commit)
        if (!connection.facts.isPooled) checked.add(connection)
        return result
      } catch (error) {
        // Closing the connection rolls the transaction back.
        connection.cutOff(error)
        throw error
      }
    }
}
