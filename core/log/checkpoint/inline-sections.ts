/**
 * The checkpoint sections that hold the deferred packs, and the seq of the last entry with inline records [pure]. See
 * format/inline-bytes.ts.
 */
import { list, number } from "../format/field.ts"
import { deferredPackField } from "../format/inline-bytes.ts"
import { type HeldPack } from "../features/inline/inline-runs.ts"
import { type Section } from "./checkpoint-sections.ts"

export const DEFERRED_PACKS_SECTION: Section<HeldPack> = {
  tag: 3,
  items: list<HeldPack>("deferred packs", 20, {
    write: (writer, pack, topicIds) => {
      writer.varint(pack.seq)
      deferredPackField.write(writer, pack, topicIds)
    },
    read: (reader, topicIds) => ({ seq: reader.varint("pack's seq"), ...deferredPackField.read(reader, topicIds) })
  }),
  capture: (state) => [...state.unpacked.deferred.values()],
  restore: ({ unpacked }, packs) => {
    unpacked.deferred.clear()
    for (const pack of packs) unpacked.deferred.set(pack.segmentId, { ...pack, bytes: Buffer.from(pack.bytes) })
  }
}

export const INLINE_RECORDS_SECTION: Section<number> = {
  tag: 4,
  items: list("seqs of inline records", 1, number("seq of the last inline records")),
  capture: ({ unpacked: { lastRecordsSeq } }) => (lastRecordsSeq === 0 ? [] : [lastRecordsSeq]),
  restore: ({ unpacked }, [seq = 0]) => {
    unpacked.lastRecordsSeq = seq
  }
}
