/**
 * Keeps an agent from starting if the cluster has or needs users or ACLs, and its topology would expose the archive's key.
 * While the key is exposed, the sequencer also refuses every new user and ACL (core/log/features/security/feature.ts).
 *
 * These checks count the declared buckets, because a second bucket can join the quorum only while agents are running.
 */
import { Effect, Schema } from "effect"
import { NEEDS_PROTECTED_ARCHIVE } from "#core/log/features/archive/setting.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { checksAccess } from "#core/security/requests/cut-off.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { custodyIn, type KeyCustody, wouldExposeAccess } from "./key-shares.ts"

export class ArchiveUnprotected extends Schema.TaggedError<ArchiveUnprotected>()("ArchiveUnprotected", {
  message: Schema.String
}) {}

export const lacksProtection = ({ bucketSets, security }: Pick<Topology, "bucketSets" | "security">): boolean =>
  !custodyIn(bucketSets, () => []).isShared() && security.peers?.secret === undefined

/** Returns why no agent can start with this topology, whatever the log contains. */
export const protectionProblem = (topology: Topology): string | undefined =>
  lacksProtection(topology) && checksAccess(topology.settings, topology.listeners)
    ? `the topology has a SASL listener or enforces ACLs, and ${NEEDS_PROTECTED_ARCHIVE}`
    : undefined

export const requireProtection = (custody: KeyCustody, state: LogState): Effect.Effect<void, ArchiveUnprotected> =>
  wouldExposeAccess(custody, state)
    ? Effect.fail(new ArchiveUnprotected({ message: `the cluster has users or ACLs, and ${NEEDS_PROTECTED_ARCHIVE}` }))
    : Effect.void
