/** The metrics of inline runs that wait for their pack. They are part of OBSERVED (metrics.ts). */
import { gauge } from "./metric-spec.ts"

export const PACK_OBSERVED = {
  unpackedBytes: gauge(
    "meridian_unpacked_bytes",
    "By",
    "Bytes of inline records and transaction markers that are stored only in the commit log, and not yet in a bucket. At 8 MiB, inline topics are written to segments. At 16 MiB, no more transactions can end."
  ),
  unpackedAge: gauge(
    "meridian_unpacked_age_seconds",
    "s",
    "Age of the oldest inline record or transaction marker that is not yet in a bucket, or 0 if there is none. It is normally less than 11 s."
  )
}
