/** The services of an agent that mirrors use. */
import { type Clock } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { type Settings } from "#core/config/settings.ts"
import { type GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { type IndexPages } from "#core/fetch/index-pages.ts"
import { type RunReader } from "#core/fetch/run-reader.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type ArchiveWaits } from "#core/ports/archive-waits.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { type CopyBuffer } from "./copy/copy-buffer.ts"
import { type MirrorDocument } from "./document/mirror-document.ts"
import { type PlacementCheck } from "#core/model/topic-placement.ts"

export interface MirrorServices {
  readonly log: CommitLog["Service"]
  readonly archive: Pick<ArchiveWaits, "settledSeq">
  readonly directory: PeerDirectory["Service"]
  readonly coordinator: GroupCoordinator["Service"]
  readonly buffer: CopyBuffer
  readonly pages: IndexPages["Service"]
  /** The database, which holds the pages of offset maps. */
  readonly store: Pick<
    MetadataStore["Service"],
    "findIndexPage" | "serverId" | "writeIndexPages" | "deleteIndexPagesBefore"
  >
  readonly runs: RunReader["Service"]
  readonly entropy: Entropy["Service"]
  readonly clock: Clock.Clock
  readonly checkPlacement: PlacementCheck
  readonly settings: Settings
}

/** A mirror together with a Kafka client for its source. */
export interface OpenMirror extends MirrorServices {
  readonly document: MirrorDocument
  readonly source: Cluster
}
