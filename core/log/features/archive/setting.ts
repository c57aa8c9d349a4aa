/** What the log state records about the archive [pure]. */
import { byteArray, flag, number, optional, record, type ValueOf } from "#core/log/format/field.ts"

export const settingField = record({
  /** The number of the newest timeline, or 0 if the log has never been archived. */
  timeline: number("archive's timeline"),
  /** It is undefined before the first timeline, and if version 0.4.0 has turned the archive off. */
  key: optional("whether the archive is on", byteArray("archive's key")),
  /** Whether anyone who can read one bucket may know the key. */
  isExposed: flag("whether the archive's key is exposed")
})
export type ArchiveSetting = ValueOf<typeof settingField>

export interface ArchiveState {
  archive: ArchiveSetting
}

export const NEEDS_PROTECTED_ARCHIVE =
  "users and ACLs must not be archived in a single bucket without a secret, where anyone with access to it could read or forge them: " +
  "set security.peers.secret on all agents, or add a bucket"
