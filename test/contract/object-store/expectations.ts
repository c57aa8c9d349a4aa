/** What the suites of the object store contract share: the description of a store, and assertions about its errors. */
import { assert } from "@effect/vitest"
import { type Effect, type Scope } from "effect"
import { type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"

export interface ObjectStoreContract {
  readonly name: string
  /** Creates a separate, empty store for each test. */
  readonly make: Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope>
  /**
   * Whether a key may also be the "directory" of other keys, such as `a` and `a/b`. The default is `refused`. The port
   * permits either behavior, and callers never use such keys.
   *
   * A `failing` store returns an arbitrary error for such a put. It may also fail a read or delete of a key below an
   * object, and a put that races with a delete that empties its directory.
   */
  readonly nestedKeys?: "refused" | "allowed" | "failing"
  /**
   * Whether a put that races with another put of its key may fail with Unavailable (definite) instead of AlreadyExists.
   */
  readonly conflictsWhenRacing?: boolean
  /**
   * Whether a read during a `replace` may fail with Corrupt. This happens if the server reads the body and the checksum
   * separately, and returns one version's body with the other's checksum. Returning wrong, partial or no bytes is never
   * allowed.
   */
  readonly mismatchesWhileReplaced?: boolean
}

export const assertReason = (
  error: unknown,
  reason: ObjectStoreError["reason"],
  outcome: ObjectStoreError["outcome"] = "definite"
): void => {
  assert.instanceOf(error, ObjectStoreError)
  assert.deepStrictEqual([error.reason, error.outcome], [reason, outcome], String(error.cause))
}

export const bytesOf = (text: string): Buffer => Buffer.from(text, "latin1")
