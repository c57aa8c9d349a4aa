/** Limits on the use and the creation of passwords and ACLs. */
export const accessLimits = {
  /** How long an agent that is cut off uses its passwords and ACLs. It exceeds the time that a database failover takes. */
  cutOffMs: 60_000,
  cutOffCheckMs: 500,
  /** The pauses between attempts to create `security.firstUser`. */
  firstUserBackoff: { firstMs: 200, maxMs: 5_000 }
} as const
