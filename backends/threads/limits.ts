/** Limits for worker threads. */
export const threadLimits = {
  /** The interval at which the pool checks its threads. Other limits count checks, so that a frozen process blames no thread. */
  checkMs: 500,
  /** A thread that has not responded for this many checks gets no new work. */
  slowChecks: 2,
  /** A thread that has not responded for this many checks is replaced. Background threads may lack CPU time for long. */
  hungChecks: { foreground: 10, background: 120 },
  /** A thread that has not started after this many checks is replaced. */
  startChecks: 120,
  /** A thread that has had no work for this many checks exits, which returns its memory. */
  idleChecks: 120,
  /**
   * The maximum number of lost threads that have not exited, for each priority. A thread cannot be terminated inside a
   * native call. At this limit, no more threads start.
   */
  stuckThreadsMax: 4,
  /** The niceness that background threads add to that of the process, on Linux. */
  backgroundNiceness: 10,
  /** A busy thread holds back its messages for at most this long, to send several at once. */
  messagesHeldMs: 1,
  /** The heap of one thread. Record bytes are outside the heap. */
  heap: { maxOldGenerationSizeMb: 512, maxYoungGenerationSizeMb: 12 }
} as const
