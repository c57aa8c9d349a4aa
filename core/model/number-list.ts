/** Stores a list of integers in a config value [pure]. */

/** Encodes the numbers compactly, so that one number for each of thousands of partitions fits into a config value. */
export const numbersText = (numbers: ReadonlyArray<number>): string =>
  numbers.map((number) => number.toString(RADIX)).join(",")

export const numbersIn = (text = ""): ReadonlyArray<number> =>
  text === "" ? [] : text.split(",").map((digits) => Number.parseInt(digits, RADIX))

const RADIX = 36
