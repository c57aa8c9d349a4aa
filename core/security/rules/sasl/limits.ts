/** Limits on authentication and credentials. */
export const saslLimits = {
  /** The allowed range of SCRAM iterations, which is the same as in Kafka. */
  iterationsMin: 4_096,
  iterationsMax: 16_384,
  /** Imported credentials may have more iterations, because Kafka's tool had no upper limit with ZooKeeper. */
  importedIterationsMax: 131_072,
  /** The number of passwords that are hashed concurrently on Node's thread pool, and the number that may be queued. */
  hashesAtOnce: 2,
  hashesWaiting: 2_000,
  /** The number of users whose correct password is cached, so that it is verified without PBKDF2. */
  passwordsRemembered: 10_000,
  /**
   * How long an authentication waits for a log barrier. After a barrier has failed, only one authentication per
   * `barrierRetryMs` waits for one.
   */
  barrierWaitMs: 2_000,
  barrierRetryMs: 5_000,
  /**
   * Decoy credentials copy their iteration count and salt format from real ones. This is how many of the oldest
   * credentials they choose from.
   */
  decoyModels: 256,
  /**
   * In each `failureLogMs`, failures are logged once per user and host, and at most `failuresLogged` times in total.
   */
  failureLogMs: 60_000,
  failuresLogged: 100
} as const
