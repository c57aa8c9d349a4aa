/** Limits on authorization at one agent. */

export const authorizationLimits = {
  /**
   * The number of cached topic decisions across all connections, at about 100 bytes each. At this limit the cache is
   * cleared.
   */
  cachedDecisionsMax: 100_000,
  /** Decisions for topic names longer than this are not cached. No valid topic name is that long. */
  cachedNameLengthMax: 256,
  /** The number of distinct denials that are remembered, in total and per principal. */
  denialsMax: 10_000,
  denialsPerPrincipalMax: 1_000,
  /**
   * The number of distinct denials that are counted and audited for one request, which may list a million resources.
   */
  denialsPerRequestMax: 1_000,
  /** Longer names and client ids are truncated in the audit of denials. */
  auditedTextBytesMax: 512,
  /** The same denial is logged at most once in this interval. */
  auditPauseMs: 60_000,
  /** The number of denial log events per second, in total and per principal. */
  auditEventsPerSecond: 100,
  auditEventsPerPrincipalPerSecond: 20,
  /**
   * The maximum number of ACLs, users or groups that are listed in one audit event, and in all audit events of one
   * request.
   */
  auditedItemsPerEvent: 20,
  auditedItemsMax: 10_000,
  /** The size of an agent's denial report as JSON. The newest denials are included first. */
  reportBytesMax: 1024 * 1024,
  /** How long to wait for each other agent's report. */
  reportWaitMs: 3_000,
  /** The number of ACLs that one request may create or delete, as in Kafka. It also limits the number of filters. */
  aclsPerRequestMax: 10_000,
  /** The number of comparisons between a filter and an ACL (about 20 ns each) in one turn of the event loop. */
  comparisonsPerTurn: 200_000
} as const
