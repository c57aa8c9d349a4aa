/**
 * The assignment of broker ids. A broker id is called a node id here, as in Kafka's protocol.
 *
 * The database assigns node ids. When an agent registers a new name in the `agents` table (agent-name.ts), the row gets
 * the highest node id so far plus one. The name keeps that id forever, so an agent that restarts under the same name is
 * the same broker. The name comes from `--name`, and defaults to HOSTNAME-PORT.
 *
 * Clients remember the address of a node id, and some never update it: librdkafka keeps connecting to the old address.
 * So a node id must always mean the same address. The agent's own id stands for the first plaintext address that the
 * agent advertised to the clients of its own region. Every other address (a listener for the clients of another region,
 * another protocol, or a changed host or port) gets its own id from a separate row in the same table. These additional
 * rows are never listed as live agents.
 *
 * An agent that starts during a database outage finds these ids in the archive. A name that the archive lacks gets a
 * temporary id, which is derived from the address and is far above the ids that the database assigns.
 *
 * client-view.ts chooses which of these ids and addresses each client sees. Some producers also see aliases of these ids,
 * which need no rows (core/model/broker-aliases.ts).
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { assert } from "#core/model/assert.ts"
import { type AgentRegistration, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ClientAddress } from "#core/ports/peer-directory.ts"
import { withRetries } from "./agent-name.ts"
import { NO_PLAINTEXT_PORT } from "./topology/listeners.ts"

export type AdvertisedAddress = Omit<ClientAddress, "nodeId">

type Store = MetadataStore["Service"]

/**
 * Returns the plaintext address for the clients of the agent's own region, if that address needs a separate node id.
 * Call this function before the agent registers, because registering overwrites the agent's previous address.
 */
export const registerOwnAddress = Effect.fnUntraced(function* (
  store: Store,
  agent: AgentRegistration
): Effect.fn.Return<ClientAddress | undefined, MetadataError> {
  if (agent.port === NO_PLAINTEXT_PORT) return undefined
  const own = ownAddressOf(agent)
  const before = yield* withRetries(store.agentNamed(agent.name))
  const hasMoved = before !== undefined && !(before.host === own.host && before.port === own.port)
  const needsId = hasMoved || (yield* withRetries(store.agentNamed(rowNameOf(agent, own)))) !== undefined
  return needsId ? yield* registerAddress(store, agent, own) : undefined
})

export const registerAddress = Effect.fnUntraced(function* (
  store: Store,
  agent: AgentRegistration,
  address: AdvertisedAddress
) {
  const { host, port } = address
  const row = { ...agent, name: rowNameOf(agent, address), host, port, peerHost: agent.name, peerPort: 0 }
  // With a TTL of 0 the membership expires immediately, so no agent of any version mistakes the row for a member.
  const registered = yield* withRetries(store.register(row, 0))
  // A row that an older version wrote may be unexpired after the database's clock was set back. That row has the same
  // address and the same node id.
  const nodeId = registered === "taken" ? (yield* withRetries(store.agentNamed(row.name)))?.nodeId : registered
  assert(nodeId !== undefined, "a name that is taken must have a row")
  return { ...address, nodeId }
})

/** Returns the node ids of an agent and of its addresses, without registering anything. */
export const lookUpNodeIds = Effect.fnUntraced(function* (
  store: Pick<Store, "agentNamed">,
  agent: AgentRegistration,
  addresses: ReadonlyArray<AdvertisedAddress>
): Effect.fn.Return<{ readonly nodeId: number; readonly addresses: ReadonlyArray<ClientAddress> }, MetadataError> {
  const own = ownAddressOf(agent)
  const ownRowName = rowNameOf(agent, own)
  const hasMoved = (yield* store.agentNamed(ownRowName)) !== undefined
  const found: Array<ClientAddress> = []
  for (const address of hasMoved ? [own, ...addresses] : addresses) {
    const name = rowNameOf(agent, address)
    found.push({ ...address, nodeId: (yield* store.agentNamed(name))?.nodeId ?? temporaryIdOf(name) })
  }
  return { nodeId: (yield* store.agentNamed(agent.name))?.nodeId ?? temporaryIdOf(ownRowName), addresses: found }
})

/** Temporary ids are from 500,000,000 to 999,999,999, which is below the aliases. */
const TEMPORARY_IDS = 500_000_000

const temporaryIdOf = (rowName: string): number =>
  TEMPORARY_IDS + (hash("sha256", rowName, "buffer").readUInt32BE() % TEMPORARY_IDS)

const ownAddressOf = ({ region, host, port }: AgentRegistration): AdvertisedAddress => ({
  clientsOf: region,
  protocol: "PLAINTEXT",
  host,
  port
})

/**
 * The name of an address's row is a hash, because the length of names in the `agents` table is limited and a hostname
 * alone may reach that limit. Plaintext addresses keep the row names that older versions gave them.
 */
const rowNameOf = (agent: AgentRegistration, { clientsOf, protocol, host, port }: AdvertisedAddress): string => {
  const parts = [agent.name, clientsOf, host, port, ...(protocol === "PLAINTEXT" ? [] : [protocol])]
  return `address ${hash("sha256", JSON.stringify(parts))}`
}
