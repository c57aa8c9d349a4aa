/** Limits on connections and their requests. */
import { KiB, MiB } from "#core/model/byte-units.ts"

export const serverLimits = {
  /** The timeout of a command from the `meridian` program, unless the command has its own. */
  clusterCommandMs: 20_000,
  /**
   * A client whose requests are permanently rejected is logged once per `refusalLogMs`. Up to `refusedClientsMax` such
   * clients are remembered.
   */
  refusalLogMs: 600_000,
  refusedClientsMax: 1_000,
  /** A listener warns at most once per host in this interval about connections that it closed because of a fault. */
  closedLogMs: 60_000,
  /**
   * The burst size and the base rate at which new connections start. Each connection costs milliseconds of CPU time
   * until its client is ready.
   */
  connectionsAtOnce: 20,
  connectionsPerSecond: 250,
  /**
   * A TLS connection counts as this many plain connections, because the handshake and authentication double its cost.
   */
  tlsConnectionCost: 2,
  /**
   * The rate of new connections is raised so that no connection is queued for longer than this. librdkafka gives up
   * after ten seconds without a response.
   */
  connectionWaitMs: 8_000,
  /** The interval at which queued connections are started. */
  connectionPaceMs: 10,
  /**
   * If a pacing interval ends more than `connectionLateMs` late, the agent is not keeping up, and the rate of new
   * connections is halved (but not below `connectionsPerSecond`). Otherwise the rate grows by the fraction
   * `connectionRateGrowth` per interval.
   */
  connectionLateMs: 40,
  connectionRateGrowth: 0.02,
  /**
   * If a connection was queued, its first `newcomerRequests` requests have lower priority than the requests of other
   * clients. All such requests together may use `newcomersTurnMs` in each turn of the event loop.
   */
  newcomerRequests: 10,
  newcomersTurnMs: 2,
  /** The number of concurrent TLS handshakes at one listener (about 50 KiB each), and the timeout of one. */
  handshakesMax: 1_024,
  handshakeMs: 10_000,
  /** Requests up to this size, except Produce, have their own quarter of `requestBytesInFlight`. */
  requestBytesSmall: 64 * KiB,
  /**
   * Requests above this size have a separate budget, on top of `requestBytesInFlight` and three quarters of its size.
   */
  requestBytesLarge: 2 * MiB,
  /**
   * The bytes of a request that are read before it reserves memory. Each connection may hold this much outside the
   * budget.
   */
  requestBytesFirst: 16 * KiB,
  /**
   * A client that sends a request more slowly than this is disconnected if other requests are waiting for the memory
   * that it holds.
   */
  requestBytesPerSecondMin: 64 * KiB,
  /**
   * While other requests wait for memory, a client is disconnected if its request would take longer than this to
   * arrive. A minimum rate alone is not enough, because one large request may hold all the memory.
   */
  requestGatherMs: 60_000,
  /**
   * No client counts as slow until it has been sending its request for this long, because packets get lost and the
   * agent itself may stall briefly.
   */
  requestPaceMs: 3_000,
  /** How long queued requests may be blocked by a slow request while they hold memory that other requests wait for. */
  requestsHeldUpMs: 10_000,
  /**
   * The time and the number of requests within which a client must authenticate on a SASL listener. A client needs at
   * most five requests.
   */
  loginMs: 15_000,
  framesBeforeLogin: 10,
  /**
   * The bytes that each connection may send before it has authenticated without using any budget, and the budget that
   * all such connections share for further bytes.
   */
  loginBytesFree: 4 * KiB,
  loginBytesShared: 16 * MiB,
  /** A client whose authentication was rejected has this long to close its side of the connection. */
  lingerMs: 1_000,
  /**
   * How long redirected clients may keep their connections. The agent then tries repeatedly to close each one between
   * two requests.
   */
  redirectMs: 2_000,
  redirectAttemptMs: 50,
  redirectAttemptsMax: 200,
  /** A drain does not wait for a connection that has had no request for this long. It exceeds a heartbeat interval. */
  unusedConnectionMs: 6_000,
  /** A client may have given up on a connection that has delivered no request for this long. */
  silenceMs: 1_000,
  /** How many refused requests a connection remembers to recognize a retry, and for how long at least. */
  refusalsRemembered: 16,
  refusalKeptMs: 2_000,
  /** The number of transactional ids whose progress a connection remembers. Most clients use one. */
  transactionalIdsRemembered: 16,
  /** A producer counts as blocked for this long after the last evidence (producer-window.ts). */
  blockedRememberedMs: 5_000,
  /** A new connection is presumed to wait for its responses for this long after its first batches. */
  waitingPresumedMs: 3_000,
  /** A producer that was blocked keeps its lane until no two requests have been this close together for this long. */
  busyRequestGapMs: 1_000,
  waitingRememberedMs: 60_000,
  /** The maximum number of clients whose connections have a common window. */
  clientWindowsRemembered: 10_000,
  /** The horizon of the inline rate that is reported for a connection. */
  inlineRateHorizonMs: 10_000,
  /** Clients whose ids differ only after this many characters have a common window. */
  clientIdLengthCompared: 128,
  /** A muted connection discards this much, and then blocks its client, as the socket buffers of a frozen agent would. */
  mutedBytesMax: 4 * 1_024 * 1_024,
  /** A client that reads nothing of its response for this long is disconnected. */
  socketStalledMs: 60_000
} as const
