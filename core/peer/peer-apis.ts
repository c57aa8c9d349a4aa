/**
 * The APIs that a peer listener serves [pure]: the agents' own APIs, and ApiVersions, which starts every connection.
 *
 * The agents' APIs are private. They may change between Meridian versions, but only by adding API versions, because
 * agents of adjacent versions run together during an upgrade.
 */
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { advertise } from "#core/protocol/registry.ts"
import { PeerHello } from "./api/10000-peer-hello.ts"
import { PeerSubmit } from "./api/10001-peer-submit.ts"
import { PeerEntries } from "./api/10002-peer-entries.ts"
import { PeerPing } from "./api/10003-peer-ping.ts"
import { PeerBlock } from "./api/10004-peer-block.ts"
import { PeerGroup } from "./api/10005-peer-group.ts"
import { PeerWriteCheck } from "./api/10006-peer-write-check.ts"
import { PeerAddresses } from "./api/10007-peer-addresses.ts"
import { PeerReport } from "./api/10008-peer-report.ts"
import { PeerProof } from "./api/10009-peer-proof.ts"
import { PeerDenials } from "./api/10010-peer-denials.ts"
import { PeerCommand } from "./api/10011-peer-command.ts"
import { PeerUpkeep } from "./api/10012-peer-upkeep.ts"
import { PeerPut } from "./api/10013-peer-put.ts"
import { PeerSubmitEarly } from "./api/10014-peer-submit-early.ts"
import { PeerQuorumReached } from "./api/10015-peer-quorum-reached.ts"

/** The APIs, sorted by key. Keys below 10,000 belong to Kafka. */
export const peerApis = [
  ApiVersions,
  PeerHello,
  PeerSubmit,
  PeerEntries,
  PeerPing,
  PeerBlock,
  PeerGroup,
  PeerWriteCheck,
  PeerAddresses,
  PeerReport,
  PeerProof,
  PeerDenials,
  PeerCommand,
  PeerUpkeep,
  PeerPut,
  PeerSubmitEarly,
  PeerQuorumReached
] as const

export const advertisedPeerVersions = advertise(peerApis)
