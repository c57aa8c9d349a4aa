/** Stores the objects of one bucket of the S3 fake as files in one folder. Each file is written atomically. */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"

/** The suffix of a temporary file. It cannot collide with a key, because spaces in keys are escaped. */
const UNFINISHED = " unfinished"

export class S3FakeFiles {
  readonly #dir: string

  constructor(dir: string) {
    this.#dir = dir
    mkdirSync(dir, { recursive: true })
  }

  *all(): Generator<readonly [key: string, bytes: Buffer]> {
    for (const name of readdirSync(this.#dir)) {
      if (!name.endsWith(UNFINISHED)) yield [decodeURIComponent(name), readFileSync(join(this.#dir, name))]
    }
  }

  put(key: string, body: Buffer): void {
    const file = this.#fileOf(key)
    writeFileSync(`${file}${UNFINISHED}`, body)
    renameSync(`${file}${UNFINISHED}`, file)
  }

  delete(key: string): void {
    rmSync(this.#fileOf(key), { force: true })
  }

  #fileOf(key: string): string {
    return join(this.#dir, encodeURIComponent(key))
  }
}
