/** Checks that every PUT of an object key has the same content, in every bucket (invariant 1). */
import { crc32c } from "#core/records/crc32c.ts"
import { type ObservedPut } from "../outside/bucket.ts"
import { CheckFailed } from "../engine/check-failed.ts"

export class Written {
  /** Length and checksum, by key. */
  readonly #contents = new Map<string, string>()

  put({ name: bucket, key, body, outcome }: ObservedPut): void {
    const content = `${body.length} bytes, CRC ${crc32c(body)}`
    const first = this.#contents.get(key)
    if (first === undefined) this.#contents.set(key, content)
    else if (first !== content) {
      throw new CheckFailed("written-once", "a key is put a second time with another content", {
        bucket,
        key,
        outcome,
        first,
        content
      })
    }
  }
}
