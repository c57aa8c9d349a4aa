/** Limits for sockets. */
export const networkLimits = {
  /** The time to connect to a proxy, get a tunnel, and complete the TLS handshake in it. A request may give up earlier. */
  proxyTunnelMs: 10_000,
  /**
   * The idle time after which the kernel starts to send TCP keepalive probes. The kernel then waits ten seconds for a
   * response.
   */
  keepAliveIdleMs: 30_000,
  /**
   * The listen backlog: the number of connections that the kernel queues until they are accepted. The kernel drops
   * additional connections. Linux caps the value at `net.core.somaxconn`.
   */
  listenBacklog: 4_096,
  /**
   * An iteration of the event loop runs one TLS handshake for every `handshakeEachMs` that the previous iteration took,
   * up to `handshakesInTurnMax`.
   */
  handshakeEachMs: 8,
  handshakesInTurnMax: 8,
  /**
   * The maximum number of bytes that an accepted socket gets at a time. Node encrypts each write into a new buffer, and
   * the allocator reuses the memory of small buffers.
   */
  sliceBytes: 512 * 1024,
  /** An accepted connection reports back pressure at this many unsent bytes, as Node's own sockets do. */
  unsentBytesFull: 64 * 1024,
  /** The `highWaterMark` of accepted sockets. A paused socket reads until it holds this many bytes. */
  pausedReadBytes: 1,
  /** The time that a closing connection has to send its last bytes. */
  lastBytesMs: 1_000,
  /** The connection timeout for outgoing connections. */
  clientConnectTimeoutMs: 10_000
} as const

/** Limits for the bytes that a worker thread reads before the main thread has admitted them (read-ahead.ts). */
export const readAheadLimits = {
  /** The limit for one connection. It covers the five small produce requests that a client sends at a time. */
  connectionBytesMax: 384 * 1024,
  /** The limit for all connections of a thread. Beyond it, each connection gets only one socket read at a time. */
  threadBytesMax: 8 * 1024 * 1024,
  /** Frames up to this size are copied whole, because that costs less than waiting for the frame's own buffer. */
  copiedFrameBytesMax: 128 * 1024,
  /** The limit for one connection within a larger frame. It must exceed `serverLimits.requestBytesFirst`. */
  headBytes: 32 * 1024,
  /** A connection may report this many bytes before it must wait for the main thread's reply. */
  unconfirmedBytesMax: 16 * 1024,
  /** The bytes of an incomplete frame are reported after this time, so that the main thread sees the client's progress. */
  progressMs: 100
} as const
