/** Limits for requests between agents. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const peerLimits = {
  /**
   * An agent considers itself unable to serve clients if its query for the end of the log gets no response within this
   * time.
   */
  logResponseMs: 1_500,
  /**
   * A stricter form of `logResponseMs`, for an agent that is asked whether it can take over another agent's clients.
   * With a longer limit, the check might succeed only because an outage of both agents had just ended, and the clients
   * would be moved needlessly.
   */
  logPromptMs: 500,
  /** The timeout for requesting another agent's client addresses. */
  addressesTimeoutMs: 1_000,
  /**
   * The timeout for a task that the sequencer has delegated. The sequencer stops waiting much earlier, but a request
   * that times out can close the connection, which also carries group requests.
   */
  upkeepTimeoutMs: 300_000,

  // --- Peers ---
  /** The largest request from an agent that has not identified itself yet. */
  peerHelloBytesMax: 8 * KiB,
  /** An agent that connects must identify itself within this time. */
  peerHelloMs: 10_000,
  /** The most incoming connections from other agents. Each agent opens a few. */
  peerConnectionsMax: 4_096,
  /** An accepted connection is closed after it has had no requests for this long. */
  peerConnectionIdleMs: 900_000,
  /** The most outstanding group requests on one connection. Almost all of them may be waiting joins. */
  peerGroupRequestsInFlight: 100_000,
  /**
   * The maximum total size of the requests from other agents that have been read and have no response yet. Requests
   * larger than `requestBytesLarge` have a separate budget of three quarters of this value.
   */
  peerRequestBytesInFlight: 48 * MiB,
  /** A quarter of `peerRequestBytesInFlight` is reserved for requests up to this size, such as pings. */
  peerRequestBytesSmall: 512,
  /** The timeout from starting to connect until the other agent has identified itself. */
  peerConnectMs: 3_000,
  /** The most links from one agent to other agents. */
  peerLinksMax: 1_024,
  /** The most dedicated connections (see `PeerLinks.openStream`) that one agent may have open. */
  peerStreamsMax: 1_024,
  /** An unused link is closed after this time. */
  peerLinkIdleMs: 60_000,
  /** How often an agent checks for idle links, and for links to agents that have left. */
  peerLinkSweepMs: 5_000,
  /**
   * The initial and the maximum reconnect backoff. The first attempt is immediate, and the backoff then doubles, with
   * jitter.
   */
  peerReconnectMs: 50,
  peerReconnectMsMax: 2_000,
  /** The reconnect backoff is reset if the lost connection had lasted at least this long. */
  peerStableMs: 5_000,

  // --- Proof of membership ---
  /** How often an agent reads the database secret. After a change, new connections can fail for this long. */
  secretCheckMs: 5_000,
  /**
   * While proof of membership is offered but not required, an agent tests the proof with each other agent every
   * `proofSurveyMs`. Agents that it has not reached yet are tested every `proofSurveyNewMs`.
   */
  proofSurveyMs: 10_000,
  proofSurveyNewMs: 1_000,
  proofSurveyAtOnce: 8,
  /** The most characters of a refused certificate's names that appear in a message. */
  peerNamesShownMax: 300,

  // --- Blocks between agents ---
  /** The most buckets that one block request may list. */
  peerBlockBucketsMax: 64,
  /** A connection for block requests is closed if it has outstanding requests and has been silent for this long. */
  peerBlockSilentMs: 10_000,
  /** An agent that did not respond, or returned corrupt bytes, receives no block requests for this long. */
  peerBlockAvoidMs: 5_000,
  /**
   * The most block requests from other agents that are being read or are waiting for memory. Further requests are
   * refused.
   */
  peerBlocksServed: 256,
  /**
   * The maximum total size of the runs for other agents that have not been written to their sockets yet. If the
   * fraction `peerBlockCacheShare` of `cache.bytes` is more, that is the limit.
   */
  peerBlockBytesInFlight: 16 * MiB,
  peerBlockCacheShare: 1 / 4,

  // --- Fencing ---
  /** The timeout for asking another agent whether it can do its work. */
  writeCheckTimeoutMs: 5_000,
  /** How many agents are asked concurrently whether they can do their work. */
  writeCheckRequestsMax: 16,

  // --- Database outages ---
  /**
   * An agent that has been stalled for `outageSuspectedMs` pings the other agents every `outageCheckMs`, and supports
   * their suspicion. It acts on an outage once it has been stalled for `outageConfirmedMs`.
   */
  outageSuspectedMs: 750,
  outageConfirmedMs: 2_000,
  outageCheckMs: 250,
  /** During an outage, clients are not sent to an agent whose ping has had no response for this long. */
  outageSilentMs: 1_000,
  /** How long the response to such a ping is valid, from the time at which the ping was sent. */
  outageReportMs: 2_000,

  // --- Status ---
  /** The timeout for requesting another agent's report. Callers use their own, shorter wait (see `requestReport`). */
  reportTimeoutMs: 30_000,
  /** How long a cluster command waits for the parts of the other agents (peer-commands.ts). */
  commandWaitMs: 3_000,

  // --- Groups ---
  /**
   * The longest wait for the response to a group request. Only a JoinGroup with a long rebalance timeout comes close to
   * it.
   */
  groupWaitMaxMs: 24 * 3_600_000,
  /**
   * The timeout for pinging the coordinator's agent while group requests that were proxied to it have no response.
   */
  groupPingTimeoutMs: 3_000
} as const

assert(peerLimits.logPromptMs <= peerLimits.logResponseMs, "the check for taking over clients must be the stricter one")
assert(limits.peerBlockBytesMax <= peerLimits.peerBlockBytesInFlight, "the largest block must fit into the budget")
assert(
  limits.peerFrameBytesMax <= (peerLimits.peerRequestBytesInFlight / 4) * 3,
  "a large request must fit into the budget"
)
assert(
  peerLimits.peerRequestBytesSmall <= peerLimits.peerHelloBytesMax,
  "a small request must not exceed the PeerHello limit"
)
assert(peerLimits.peerLinkIdleMs < peerLimits.peerConnectionIdleMs, "the client must close an idle connection first")
assert(peerLimits.peerConnectMs < peerLimits.peerHelloMs, "the client must time out first")
