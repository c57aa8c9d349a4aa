/**
 * Wakes a producer that waits for a dead group coordinator between AddOffsetsToTxn and TxnOffsetCommit.
 *
 * A client with the trait `waitsForDeadCoordinator` looks for another coordinator only when one of its connections
 * changes state. So if its offsets do not arrive soon, the agent closes the connection between two requests. The client
 * then also looks up its transaction coordinator. That request starts a second, longer wait, in case the dead agent was
 * still listed the first time.
 *
 * A client that was merely slow reconnects, and its transaction is not affected.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { agentLimits } from "../limits.ts"

type State = Pick<LogState, "transactions" | "seq">
type Context = Pick<RequestContext, "client" | "closeLater">

/** Call this after the group has been added to the transaction. */
export const expectOffsets = (state: State, context: Context, transactionalId: string, groupId: string): void =>
  closeUnlessStaged(state, context, transactionalId, groupId, agentLimits.stalledOffsetsMs)

/** Call this when a producer looks up its transaction coordinator. */
export const expectMissingOffsets = (state: State, context: Context, transactionalId: string): void => {
  const open = state.transactions.get(transactionalId)?.open
  const groupId = open && [...open.groupIds()].find((each) => !open.hasStagedAfter(each, 0))
  if (groupId === undefined) return
  closeUnlessStaged(state, context, transactionalId, groupId, agentLimits.stalledOffsetsAgainMs)
}

const closeUnlessStaged = (
  state: State,
  { client, closeLater }: Context,
  transactionalId: string,
  groupId: string,
  withinMs: number
): void => {
  if (!client.traits.has("waitsForDeadCoordinator")) return
  const { seq } = state
  closeLater(withinMs, () => {
    const open = state.transactions.get(transactionalId)?.open
    return open !== undefined && open.startedSeq <= seq && !open.hasStagedAfter(groupId, seq)
  })
}
