/**
 * Builds the inputs of the product's composition (bin/agent/composition.ts) for agents that run inside a test's
 * process.
 */
import { Layer } from "effect"
import * as InstrumentedStore from "#backends/object/instrumented.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { PeerRollout } from "#regions/topology/peer-rollout.ts"
import { RestartTurns } from "#regions/topology/restart-turns.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { KnownBuckets } from "#replication/buckets/known-buckets.ts"
import * as BucketOwnership from "#replication/buckets/ownership.ts"
import { RepairStatus } from "#replication/copies/repair/repairer.ts"
import { type StatusParts } from "#reports/status/own-report.ts"

export const NO_REPAIR = Layer.succeed(RepairStatus, { counters: {}, backlogs: () => [] })

/**
 * Returns what a real agent gets from its topology file and its process. The first region is the home region.
 * With `hasIdentities`, the agent writes and checks the identity of each bucket.
 */
export const surroundingsOf = (
  topology: Pick<Topology, "cluster" | "regions" | "bucketSets" | "settings">,
  buckets: ReadonlyArray<Bucket>,
  { hasIdentities = false } = {}
): StatusParts => {
  const opened = buckets.map((bucket) => {
    const { store, counters } = InstrumentedStore.make(bucket.store)
    return { bucket: { ...bucket, store }, counters, isOpen: () => true }
  })
  return {
    file: {
      changedAtMs: undefined,
      topology: {
        buckets: buckets.map(({ name, region, zone }) => ({ name, region, zone, location: { kind: "memory" } })),
        metadata: { kind: "memory" },
        listeners: [],
        security: { tls: undefined, peers: undefined, httpToken: undefined, firstUser: undefined, clientsLogIn: false },
        home: topology.regions[0]!.name,
        settingSources: new Map(),
        ...topology
      }
    },
    ownership: BucketOwnership.make(opened, () => hasIdentities),
    // Tests restart agents to change their topology, so no file is watched.
    changes: {
      watch: { isWaiting: () => false, refusedWhy: () => undefined },
      restartTurns: new RestartTurns(),
      knownBuckets: new KnownBuckets(),
      peerRollout: new PeerRollout()
    },
    process: { version: "simulated", uptimeMs: () => 0, database: () => ({}), warnings: () => ({}) }
  }
}
