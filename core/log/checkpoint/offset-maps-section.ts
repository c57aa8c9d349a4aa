/** The checkpoint section that holds the offset maps of mirrors (features/offset-maps/offset-maps.ts) [pure]. */
import { list, number, record } from "../format/field.ts"
import { jumpsField, PAGED_RANGE_FIELDS } from "../features/offset-maps/format.ts"
import { type OffsetMap } from "../features/offset-maps/offset-maps.ts"
import { type Section } from "./checkpoint-sections.ts"

const detour = record({ offset: number("detour's offset"), sourceOffset: number("detour's source offset") })

export const OFFSET_MAPS_SECTION: Section<OffsetMap> = {
  tag: 18,
  items: list(
    "offset maps",
    24,
    record<OffsetMap>({
      ...PAGED_RANGE_FIELDS,
      jumps: jumpsField,
      carriedOffset: number("carried offset"),
      detours: list("detours", 2, detour)
    })
  ),
  capture: (state) => state.offsetMaps.capture(),
  restore: (state, maps) => state.offsetMaps.replaceWith(maps)
}
