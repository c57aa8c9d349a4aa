/** Limits on record batches [pure]. */
export const recordLimits = {
  /** The number of a batch's invalid records that the response lists (KIP-467). The rest are only counted. */
  recordErrorsMax: 1_000,
  /** Uncompressed messages in old formats are combined into batches of up to about this size. */
  convertedBatchBytes: 1024 * 1024,
  /** The main thread decompresses a batch up to this multiple of its size, or up to the minimum. */
  expansionMax: 32,
  expansionBytesMin: 32 * 1024,
  /** The most bytes of stored or fetched batches that the main thread parses at once (core/runtime/record-jobs.ts). */
  mainThreadBytesMax: 256 * 1024,
  /** A job that converts batches ends with the batch that reaches this uncompressed size. Its caller reads the rest again. */
  conversionBytesMax: 8 * 1024 * 1024,
  /** A thread discards its scratch buffer after a batch that has grown it beyond this. */
  scratchBytesMax: 16 * 1024 * 1024
} as const
