/**
 * Reads and formats the output of `meridian metadata status`, using only the metadata store port.
 *
 * The lag is the number of rows after the newest checkpoint. A starting agent has to read those rows.
 */
import { Effect } from "effect"
import { type AgentRecord, type MetadataStore, type ShardNote } from "#core/ports/metadata-store.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { linesText, textTable } from "../shared/output.ts"

type Store = MetadataStore["Service"]

type DatabaseStatus = Effect.Success<ReturnType<typeof readStatus>>

export const readStatus = Effect.fnUntraced(function* (
  store: Store,
  { cluster, home }: Pick<Topology, "cluster" | "home">
) {
  const notes = yield* store.shardNotes
  // The first shard has a log before it has a row in the `shards` table.
  const all = notes.some(({ shard }) => shard === 0) ? notes : [undefined, ...notes]
  const shards = yield* Effect.forEach(all, (note) => readShard(store, note))
  return { cluster, home, shards, agents: (yield* store.agents).map(agentOf) }
})

/** The columns of each table are the fields of its rows, in order. */
export const statusText = ({ cluster, home, shards, agents }: DatabaseStatus): string => {
  const cellsOf = (row: Readonly<Record<string, string | number | null>>) =>
    Object.values(row).map((value) => String(value ?? "-"))
  return linesText(
    [`cluster ${cluster}, home region ${home}`],
    textTable(SHARD_COLUMNS, shards.map(cellsOf)),
    agents.length === 0 ? ["no agent is running"] : textTable(AGENT_COLUMNS, agents.map(cellsOf))
  )
}

const SHARD_COLUMNS = [
  "shard",
  "holder",
  "region",
  "home",
  "epoch",
  "first seq",
  "last seq",
  "rows",
  "checkpoint",
  "trimmed",
  "lag"
]

const AGENT_COLUMNS = ["node", "agent", "region", "zone", "clients", "peers"]

const readShard = Effect.fnUntraced(function* (store: Store, note: ShardNote | undefined) {
  const shard = note?.shard ?? 0
  const trimmed = note?.trimmedSeq ?? 0
  const { seq: last } = yield* store.tail(shard)
  // The first row of each epoch is never trimmed. The search starts after `trimmedSeq`, so that it skips those old
  // rows.
  const first = (yield* store.read({ shard, after: trimmed, limit: 1 }))[0]?.seq
  const newest = (yield* store.checkpoints(shard))[0]?.seq
  return {
    shard,
    holder: note?.holder ?? null,
    holderRegion: note?.holderRegion ?? null,
    homeRegion: note?.homeRegion ?? null,
    epoch: note?.epoch ?? null,
    firstSeq: first ?? null,
    lastSeq: last === 0 ? null : last,
    rows: first === undefined ? 0 : last - first + 1,
    checkpointSeq: newest ?? null,
    trimmedSeq: trimmed,
    lag: last - (newest ?? 0)
  }
})

const agentOf = ({ nodeId, name, region, zone, host, port, peerHost, peerPort }: AgentRecord) => ({
  nodeId,
  name,
  region,
  zone,
  clientAddress: `${host}:${port}`,
  peerAddress: peerPort === 0 ? null : `${peerHost}:${peerPort}`
})
