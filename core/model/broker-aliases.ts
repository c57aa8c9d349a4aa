/**
 * Further node ids for the address of a broker, which are called aliases [pure]. A client that limits its requests in
 * flight for each node id gets a wider window from them. See docs/internals/decisions/0047-leaders-for-each-client.md.
 *
 * An alias is computed from the broker's node id, so all agents agree on it and nothing is stored. The decimal digits
 * show both parts: 1_003_000_007 is the third alias of the broker 7.
 */

/** The most node ids of one broker, including its own. */
export const BROKER_IDS_MAX = 64

const ALIAS_FIRST = 1_000_000_000
const ALIAS_STEP = 1_000_000

/** Returns whether the broker can have aliases. The database counts node ids from 1, so nearly all brokers can. */
export const canHaveAliases = (nodeId: number): boolean => nodeId < ALIAS_STEP

/** Returns one of the broker's node ids. The index 0 is its own id. */
export const aliasOf = (nodeId: number, index: number): number =>
  index === 0 ? nodeId : ALIAS_FIRST + index * ALIAS_STEP + nodeId

/** Returns the own node id of the broker that has this node id or alias. */
export const withoutAlias = (nodeId: number): number => {
  const index = Math.floor((nodeId - ALIAS_FIRST) / ALIAS_STEP)
  return index >= 1 && index < BROKER_IDS_MAX ? nodeId % ALIAS_STEP : nodeId
}
