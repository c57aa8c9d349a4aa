/**
 * The status of a cluster as one document, for operators and their scripts. `GET /status` and `meridian status --json`
 * return it. It consists of the overview (reports/status/overview/overview.ts) and the fields of the sections (sections/all.ts).
 *
 * The field names are a public interface. Fields may be added, but none may be removed or change its meaning. `null`
 * means that a value is unknown or does not apply. Times are in UTC.
 */
import * as all from "./sections/all.ts"
import { type Notice } from "./view.ts"

export const SECTIONS = Object.values(all).sort((left, right) => left.position - right.position)

/** Returns the notices of all sections. */
export const noticesOf = (status: ClusterStatus): ReadonlyArray<Notice> =>
  SECTIONS.flatMap(({ notices }) => notices?.(status) ?? [])

/** The intersection of the fields that the sections show. */
export type ClusterStatus = (typeof SECTIONS)[number]["view"] extends (status: infer All) => unknown ? All : never
