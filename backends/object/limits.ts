/** Limits for the object store adapters. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const objectStoreLimits = {
  /**
   * Idle connections are closed after this time, before the store closes them. Stores close a connection that has been
   * idle for about 20 s, even if a new request has just started on it.
   */
  storeSocketIdleMs: 10_000,
  /**
   * How long a connection attempt to one of a host's addresses may take before the next address is tried. The time is
   * longer than the longest round trip on earth.
   */
  storeAttemptMs: 500,
  /**
   * Replaces `storeAttemptMs` if IPv6 is tried first because the host's IPv4 address may be unreachable. The time is
   * long enough for a SYN that is retransmitted after one second.
   */
  storeIpv6AttemptMs: 1_500,
  /** The timeout of an object store call, for callers without their own deadline. Each MiB adds `storeCallMsPerMiB`. */
  storeCallMs: 15_000,
  /**
   * A request body is written in slices of this size. Node encrypts each write into a new buffer, and the allocator
   * reuses the memory of small buffers, while the kernel must clear every page of a large one.
   */
  httpSliceBytes: 512 * KiB,
  /**
   * A transfer or checksum moves to a worker thread only if it has at least `threadBytesMin` in pooled buffers, and
   * less than `threadCopyBytesMax` in other buffers, which must be copied.
   */
  threadBytesMin: 128 * KiB,
  threadCopyBytesMax: 128 * KiB,
  /** A bucket sends its transfers to one thread until that thread has this many, from all buckets together. */
  exchangesPerThread: 8,
  /**
   * The maximum number of pages (of up to 1,000 keys each) that one list call reads while it looks for matching keys.
   */
  storeListPagesMax: 200,
  /**
   * Limits for lists in S3 Express: the maximum number of pages (of up to 1,000 keys each) for one directory, and the
   * timeout of one list call. `expressKeysKept` is the number of keys that are cached for the next call (at least
   * `listKeysMax`), and `expressKeysKeptMs` is how long they are cached.
   */
  expressListPagesMax: 1_000,
  expressListMs: 60_000,
  expressKeysKept: 10_000,
  expressKeysKeptMs: 60_000,
  /**
   * An S3 Express session lasts 300 s. It is renewed at the age `expressSessionRenewMs`, and is no longer used after
   * `expressSessionMs`. `expressSessionRetryMs` is the pause after a failed renewal.
   */
  expressSessionRenewMs: 100_000,
  expressSessionMs: 270_000,
  expressSessionRetryMs: 2_000,
  /**
   * The maximum number of hanging requests for the credentials of one S3 bucket. A request is a credential command or a
   * token request, and it counts as hanging if it is still running after its timeout.
   */
  awsCredentialsHungMax: 8,
  /**
   * Limits for Azure tokens: how long before its expiry a token is no longer used, the pause after a failed token
   * request, and the maximum size of the response.
   */
  azureTokenSpareMs: 60_000,
  azureTokenRetryMs: 2_000,
  azureTokenResponseBytesMax: 64 * 1_024,
  /**
   * The shortest lifetime that is assumed. A managed identity states a time of expiry, so with a local clock that is
   * ahead, every call would request a new token. A token that has really expired is rejected by the store, and renewed.
   */
  azureTokenLifeMinMs: 180_000,
  /** The maximum number of concurrent puts and gets on the threads of a directory bucket. */
  directoryPutsRunning: 32,
  directoryGetsRunning: 32,
  /**
   * The number of put threads of a directory bucket that uses fsync, where each put waits for the disk. Without fsync
   * there is one put thread. Background work always has one put thread of its own.
   */
  directoryPutThreadsSyncing: 4,
  /**
   * The maximum number of get threads of a directory bucket. More than one is used only if the disk is slow or hangs.
   */
  directoryGetThreads: 2,
  /**
   * A get thread whose oldest call is this old receives no new calls, and another thread is started if the limit allows
   * it.
   */
  directoryGetsBehindMs: 50,
  /** The maximum number of responses that a busy thread batches, and the maximum time that it holds them back. */
  directoryResponsesHeld: 16,
  directoryResponsesHeldMs: 1,
  /** The pause before a crashed thread is restarted. */
  directoryThreadRestartMs: 1_000,
  /** The maximum number of queued calls for one directory or S3 bucket. Additional calls are rejected. */
  storeCallsWaiting: 256,
  /**
   * The maximum number of attempts to link a put's file to its final name. An attempt fails if another call has removed
   * the parent directory.
   */
  directoryLinkAttemptsMax: 5,
  /**
   * The size of one write to a file. The kernel clears new pages before it copies to them, and a piece of this size is
   * still in the CPU's cache for the copy.
   */
  directoryWriteBytes: 256 * 1_024,
  /** The number of consecutive writes without progress (EAGAIN) after which a put fails. */
  directoryIdleWritesMax: 100,
  /** The maximum number of directories per bucket that are remembered as synced to disk. */
  directoriesRemembered: 1_000,
  /** The maximum number of leftover temporary files that are checked when a directory bucket is opened. */
  temporaryFilesSwept: 10_000,
  /** A temporary file of this age cannot belong to a running call. */
  temporaryFileAgeMs: 24 * 3_600_000,
  /**
   * The maximum number of calls in progress for one Google or Azure bucket, including queued calls. Additional calls
   * are rejected.
   */
  cloudCallsPerBucket: 320,
  /**
   * The timeout of one request, including the wait for a socket. It grows by one second for every
   * `cloudRequestBytesPerSecondMin` bytes.
   */
  cloudRequestMs: 10_000,
  cloudRequestBytesPerSecondMin: 1 * MiB,
  /** Idle sockets to Google and Azure are closed after this time, before the stores close them. */
  cloudSocketIdleMs: 30_000,
  /** The maximum size of a response that is not an object, such as a page of a list or an error. */
  cloudResponseBytesMax: 8 * MiB,
  /**
   * The maximum number of pages that one list call reads. A store may return fewer keys per page than were requested.
   */
  cloudListPagesMax: 64,
  /** The number of bytes that are hashed in one iteration of the event loop. Their MD5 takes 1.4 ms. */
  cloudHashSliceBytes: 1 * MiB,
  /**
   * If a request to the bucket succeeded within this time, the bucket is assumed to exist, and a 404 means that the key
   * is missing.
   */
  cloudBucketSeenMs: 30_000,
  /**
   * If the local clock differs from the store's by more than this, it is reported as the likely cause of a rejected
   * signature.
   */
  cloudClockSkewMs: 60_000
} as const

assert(
  objectStoreLimits.storeCallMs + (limits.segmentBytesMax / MiB) * limits.storeCallMsPerMiB < limits.putStuckMs,
  "a put to an object store ends by itself before its slot is taken away"
)
assert(
  objectStoreLimits.expressSessionRenewMs < objectStoreLimits.expressSessionMs / 2,
  "a session is renewed long before it ends"
)
assert(limits.putTimeoutMs < objectStoreLimits.temporaryFileAgeMs, "no running put may lose its temporary file")
assert(limits.storeSocketsMax < objectStoreLimits.cloudCallsPerBucket, "some calls may wait for a socket")
assert(objectStoreLimits.storeIpv6AttemptMs < limits.storeConnectMs, "a second address has its turn")
assert(limits.storeConnectMs < objectStoreLimits.cloudRequestMs, "a connection fails before the request does")
