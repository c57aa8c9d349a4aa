/**
 * A base is a copy of the database at one row of the log: a checkpoint, the index pages and segment lists that it
 * refers to, the progress of background tasks, and the node ids. Its *manifest* lists their parts. The manifest is
 * written last, so a base that has one is complete.
 */
import { Effect } from "effect"
import { list, number, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type KnownAgent, type ProgressNote } from "#core/ports/metadata-store.ts"
import { type ArchiveBuckets, type ArchiveUnavailable, type Listing } from "./archive-buckets.ts"
import { LAYERS } from "./layers.ts"
import { type BaseName, parseBaseName, prefixOf } from "./layout.ts"
import { SLICES } from "./list-slices.ts"
import { type Part, PARTS, type Table } from "./parts.ts"
import { encode } from "./sealing.ts"
import { putSealed, readSealed, type TimelineAccess } from "./timelines.ts"

export interface Base extends Manifest {
  readonly name: BaseName
}

const MANIFEST = record({
  shard: number("shard"),
  seq: number("seq"),
  nonce: uuid("nonce"),
  epoch: number("epoch"),
  /** The checkpoint's chunks. */
  checkpoint: PARTS,
  layers: LAYERS,
  /** The pages that locate the old copies of moved records. */
  oldCopies: LAYERS,
  slices: SLICES,
  /** The database's time at which the base was complete. */
  writtenAtMs: number("time of the base"),
  /** The database's time at which all slices were last read. */
  slicesReadAtMs: number("time of the slices"),
  /** The number of the last loss of rows (core/log/tail/log-history.ts). The notes do not include the losses. */
  losses: number("losses"),
  notes: PARTS,
  agents: PARTS
})
export type Manifest = ValueOf<typeof MANIFEST>

export const NOTES: Table<ProgressNote> = {
  rows: list("notes", 2, record<ProgressNote>({ name: text("note's name"), value: number("note's value") })),
  bytesOf: ({ name }) => name.length + 8
}

const AGENT = record<KnownAgent>({
  nodeId: number("node id"),
  name: text("agent's name"),
  host: text("agent's host"),
  port: number("agent's port")
})

export const AGENTS: Table<KnownAgent> = {
  rows: list("agents", 4, AGENT),
  bytesOf: ({ name, host }) => name.length + host.length + 8
}

/** Returns the parts of a base, except for the parts with pages, which the indexes of its layers list. */
export const directPartsOf = (base: Manifest): ReadonlyArray<Part> => [
  ...base.checkpoint,
  ...[...base.layers, ...base.oldCopies].map(({ index }) => index),
  ...base.slices.flatMap(({ parts }) => parts),
  ...base.notes,
  ...base.agents
]

export const writeManifest = (access: TimelineAccess, base: Base): Effect.Effect<void, ArchiveUnavailable> =>
  putSealed(access, base.name.key, encode(MANIFEST, base))

export interface BaseListing extends Listing {
  /** The names of the bases, newest first. */
  readonly names: ReadonlyArray<BaseName>
}

export const listBases = (buckets: ArchiveBuckets, timeline: number): Effect.Effect<BaseListing, ArchiveUnavailable> =>
  Effect.map(buckets.list(prefixOf(timeline, "bases")), (listing) => ({
    ...listing,
    names: Array.from(listing.holders.keys())
      .flatMap((key) => parseBaseName(key) ?? [])
      .reverse()
  }))

/** Returns the first of these bases that has a valid manifest. */
export const readFirstBase = Effect.fnUntraced(function* (
  access: TimelineAccess,
  names: ReadonlyArray<BaseName>
): Effect.fn.Return<Base | undefined, ArchiveUnavailable> {
  for (const name of names) {
    const manifest = yield* readSealed(access, name.key, MANIFEST)
    if (manifest !== undefined) return { ...manifest, name }
  }
  return undefined
})
