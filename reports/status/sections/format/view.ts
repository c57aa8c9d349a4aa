/** The format level of the commit log, which decides whether an upgrade can be rolled back [pure]. */
import { note, onPage, type SectionView } from "../../view.ts"

export interface FormatFields {
  /** `levelMax` is the highest level that the responding agent supports. */
  readonly format: { readonly level: number; readonly levelMax: number }
}

const LABEL = "format level"

export const section: SectionView<FormatFields> = {
  title: "Log format",
  position: 120,
  view: ({ format }) => {
    const { level, levelMax } = format
    const outlook = level < levelMax ? `and rises to ${levelMax} after the upgrade` : "the highest of this version"
    const rollback = `Agents can be rolled back only to a version that supports level ${level}.`
    return [note(LABEL, `${level}, ${outlook}`), onPage(note(undefined, rollback))]
  }
}
