/** The recommendation of automatic inline writes to an upgraded cluster [pure]. The cluster is healthy without them. */
import { note, type SectionView } from "../../view.ts"

export interface InlineFields {
  readonly isAutoInlineRecommended: boolean
}

const RECOMMENDATION = [
  "off, although they make producers that wait for their responses several times faster",
  "They keep records in the metadata database for a while. Turn them on, or set the config to false to hide this note:",
  "kafka-configs.sh --bootstrap-server HOST:PORT --alter --entity-type brokers --entity-default --add-config meridian.inline.auto.enable=true"
] as const

export const section: SectionView<InlineFields> = {
  title: "Inline writes",
  position: 125,
  view: ({ isAutoInlineRecommended }) =>
    isAutoInlineRecommended === true ? [note("automatic inline writes", ...RECOMMENDATION)] : []
}
