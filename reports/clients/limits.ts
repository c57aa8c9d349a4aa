/** Limits of the list of clients. */
export const clientListLimits = {
  /** The maximum number of applications in the result of `meridian clients`, and in each agent's part of it. */
  applicationsListedMax: 1_000,
  /** The same limit for the status, and how long an agent reuses its part of the status. */
  applicationsInStatusMax: 100,
  applicationsCacheMs: 2_000,
  /** The number of hosts, and of topics, that are listed for an application. */
  applicationNamesMax: 5,
  /** The number of unsupported requests that are listed for an application. */
  applicationRefusalsMax: 10,
  /** The number and the length of the patterns in each list of a filter. Every agent matches them against every connection. */
  filterPatternsMax: 16,
  filterPatternLengthMax: 256
} as const
