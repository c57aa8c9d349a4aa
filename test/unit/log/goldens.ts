/** Reads the golden files in test/goldens/log. */
import { readFileSync } from "node:fs"

export const readGolden = (name: string): string =>
  readFileSync(new URL(`../../goldens/log/${name}.hex`, import.meta.url), "utf8").trim()

export const readGoldenBytes = (name: string): Buffer => Buffer.from(readGolden(name).replaceAll(/\s/g, ""), "hex")
