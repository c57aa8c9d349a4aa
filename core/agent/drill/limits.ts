/** Limits of a drill for one application. */
export const applicationDrillLimits = {
  /** An agent ends a drill that the command has not renewed for this long. */
  leaseMs: 10_000,
  /** An agent ends a drill after this time, even if the command keeps renewing it. */
  forMsMax: 900_000,
  /** How often an agent checks whether its drill is over. */
  checkMs: 100,
  /** How long the application's clients stay in other regions afterwards. It equals `regionLimits.clientsHomeAfterMs`. */
  returnMs: 10_000,
  /** The number of observations that one agent keeps. A client needs one for each activity. */
  observationsMax: 2_000,
  /** A producer that sends fewer requests a second may be silent by its own choice. */
  steadyRequestsPerSecond: 0.5
} as const
