/**
 * Classifies the errors of a directory bucket: it maps an errno to an `ObjectStoreReason` and an outcome. The outcome
 * is `definite` if the call certainly had no effect, and `indefinite` otherwise.
 *
 * A put first writes a temporary file, and then links that file to its final name. A failure before the link is
 * definite. A failure during or after the link is still definite if the file system rejected the request. It is
 * indefinite if the error does not show whether the link was made (`EIO`, `ESTALE`, or a timeout of a network file
 * system).
 */
// A bucket's worker threads load this file. It therefore imports only types from the `ObjectStore` interface's module,
// because that module loads Effect.
import type { ObjectStoreReason } from "#core/ports/object-store.ts"
import { errnoOf } from "#backends/errno.ts"

/** An error with an explicit reason, for cases in which the errno would be too imprecise. */
export class DirectoryFault extends Error {
  override readonly name = "DirectoryFault"
  readonly reason: ObjectStoreReason

  constructor(reason: ObjectStoreReason, message: string) {
    super(message)
    this.reason = reason
  }
}

export const invalidRequest = (why: string): DirectoryFault => new DirectoryFault("InvalidRequest", why)

export const unavailable = (why: string): DirectoryFault => new DirectoryFault("Unavailable", why)

/**
 * Returns whether the error reports that the path or one of its parents does not exist. In that case, either the object
 * or the whole bucket is missing.
 */
export const isAbsence = (error: unknown): boolean => {
  const errno = errnoOf(error)
  return errno === "ENOENT" || errno === "ENOTDIR"
}

/** Returns undefined if the call fails because its path does not exist. */
export const unlessAbsent = <A>(call: Promise<A>): Promise<A | undefined> =>
  call.catch((error: unknown) => (isAbsence(error) ? undefined : Promise.reject(error as Error)))

export const reasonOf = (error: unknown): ObjectStoreReason =>
  error instanceof DirectoryFault ? error.reason : (REASON_BY_ERRNO[errnoOf(error)] ?? "Unavailable")

/**
 * Returns a suggested fix, followed by the system's own message, which names the file. Returns undefined if no fix is
 * known.
 */
export const fixOf = (error: unknown): string | undefined => {
  const fix = FIXES[errnoOf(error)]
  return fix === undefined ? undefined : `${fix} (${(error as Error).message})`
}

/** `changing` is true if a system call that may have changed what readers see was issued before the error. */
export const outcomeOf = (reason: ObjectStoreReason, changing: boolean): "definite" | "indefinite" =>
  changing && !isRefusal(reason) ? "indefinite" : "definite"

const isRefusal = (reason: ObjectStoreReason): boolean =>
  reason === "AlreadyExists" || reason === "InvalidRequest" || reason === "AccessDenied" || reason === "StorageFull"

/** Any errno that is not listed (EIO, ESTALE, EMFILE, ENXIO, ENOTCONN, EXDEV…) is reported as Unavailable. */
const REASON_BY_ERRNO: Readonly<Record<string, ObjectStoreReason>> = {
  ENOSPC: "StorageFull",
  EDQUOT: "StorageFull",
  EFBIG: "StorageFull",
  EACCES: "AccessDenied",
  EPERM: "AccessDenied",
  EROFS: "AccessDenied",
  ENAMETOOLONG: "InvalidRequest",
  ENOTDIR: "InvalidRequest",
  EISDIR: "InvalidRequest"
}

const NOT_ALLOWED =
  "this process has no permission to use the directory: grant access to the user that Meridian runs as"

/** Suggested fixes for the errors that an operator can resolve. */
const FIXES: Readonly<Record<string, string>> = {
  ENOSPC: "disk full: free up space, or move the bucket to a larger disk",
  EDQUOT: "the disk quota is used up: free up space, or raise the quota",
  EROFS: "the file system is read-only: mount it for writing",
  EACCES: NOT_ALLOWED,
  EPERM: NOT_ALLOWED
}
