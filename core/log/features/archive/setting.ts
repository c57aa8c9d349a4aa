/** What the log state records about the archive [pure]. */

export interface ArchiveSetting {
  /** The number of the newest timeline, or 0 if the log has never been archived. */
  readonly timeline: number
  /** It is undefined before the first timeline, and if version 0.4.0 has turned the archive off. */
  readonly key: Uint8Array | undefined
  /** Whether anyone who can read one bucket may know the key. */
  readonly isExposed: boolean
}

export interface ArchiveState {
  archive: ArchiveSetting
}

export const NEEDS_PROTECTED_ARCHIVE =
  "users and ACLs must not be archived in a single bucket without a secret, where anyone with access to it could read or forge them: " +
  "set security.peers.secret on all agents, or add a bucket"
