/** The checkpoint sections that hold the segments at risk and the abandonments [pure]. See format/risk-bytes.ts. */
import { list, number, record, text, uuid } from "../format/field.ts"
import { abandonmentField, segmentAtRiskField } from "../format/risk-bytes.ts"
import { type Abandonment, type PagedRisk, type SegmentAtRisk } from "../features/risks/format.ts"
import { Abandoned } from "../features/risks/segment-risks.ts"
import { type Section } from "./checkpoint-sections.ts"

export const AT_RISK_SECTION: Section<SegmentAtRisk> = {
  tag: 1,
  items: list("segments at risk", 21, segmentAtRiskField),
  capture: (state) => [...state.atRisk.values()],
  restore: ({ atRisk }, segments) => {
    atRisk.clear()
    for (const segment of segments) atRisk.set(segment.segmentId, segment)
  }
}

export const ABANDONED_SECTION: Section<Abandonment> = {
  tag: 2,
  items: list("abandonments", 6, abandonmentField),
  capture: (state) => state.abandoned.all,
  restore: (state, abandonments) => {
    state.abandoned = new Abandoned(abandonments)
  }
}

const pagedRisk = record<PagedRisk>({
  topicId: uuid("topic id"),
  partition: number("partition at risk"),
  baseOffset: number("first offset at risk"),
  nextOffset: number("end of the offsets at risk"),
  region: text("region of the offsets at risk"),
  newestMs: number("time of the newest segment at risk")
})

export const PAGED_RISKS_SECTION: Section<PagedRisk> = {
  tag: 19,
  items: list("offsets at risk", 21, pagedRisk),
  capture: (state) => state.pagedRisks,
  restore: (state, risks) => {
    state.pagedRisks = risks
  }
}
