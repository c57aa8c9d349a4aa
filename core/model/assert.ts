/**
 * Assertions that are also enabled in production [pure].
 *
 * They throw AssertionFailed, which must not be caught. A broken invariant is a defect, never an error that a caller
 * should retry.
 */

export class AssertionFailed extends Error {
  override readonly name = "AssertionFailed"
}

export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailed(message)
}

/** Asserts a rule about a number. The message is built only on failure, because formatting a number is slow. */
export const assertAbout = (value: number, condition: boolean, rule: string): void => {
  if (!condition) throw new AssertionFailed(`${rule}, got ${value}`)
}

/** Returns whether the value is a non-negative safe integer, such as an offset, size or id. */
export const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0

export const assertCount = (value: number, name: string): void => {
  if (!isCount(value)) throw new AssertionFailed(`${name} must be a whole number >= 0, got ${value}`)
}
