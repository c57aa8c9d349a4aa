/** Limits on record batches [pure]. */
export const recordLimits = {
  /** The number of a batch's invalid records that the response lists (KIP-467). The rest are only counted. */
  recordErrorsMax: 1_000,
  /** Uncompressed messages in old formats are combined into batches of up to about this size. */
  convertedBatchBytes: 1024 * 1024,
  /** A thread discards its scratch buffer and its codec contexts after a batch that has grown the buffer beyond this. */
  scratchBytesMax: 16 * 1024 * 1024
} as const
