/**
 * The seed and the size of all randomized tests.
 *
 * By default every run checks the same few cases. MERIDIAN_TEST_SEED=N selects other cases, and MERIDIAN_TEST_SCALE=10
 * checks ten times as many.
 */
const SCALE = Number(process.env["MERIDIAN_TEST_SCALE"] ?? 1)

export const scaled = (count: number): number => Math.ceil(count * SCALE)

export const testSeed = (): number => {
  const requested = Number(process.env["MERIDIAN_TEST_SEED"])
  return Number.isInteger(requested) && requested > 0 ? requested : 1
}
