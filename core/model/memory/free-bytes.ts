/**
 * Frees a buffer that Node has allocated for the caller, such as a chunk of a stream [pure].
 *
 * Buffers that wait for the garbage collector add up to hundreds of megabytes, and the kernel must clear new pages for
 * their successors. Freed memory is reused at once, while it is still in the CPU's cache.
 */

/** Node may take smaller buffers from a pool that they share with others. Freeing them would also save little. */
const FREED_BYTES_MIN = 8 * 1024

/** The buffer is empty afterwards, unless it is small or only a part of its memory. */
export const freeBytes = ({ buffer, length }: Buffer): void => {
  if (length >= FREED_BYTES_MIN && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0)
}
