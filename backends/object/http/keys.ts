/** Builds lists and bulk deletes from single requests, for the Google and Azure adapters. */
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type ObjectHead } from "#core/ports/object-store.ts"
import { findKeyProblem } from "#backends/object/request-check.ts"
import { CloudFault, cloudFault } from "./fault.ts"

/**
 * Deletes all keys, with limited concurrency. After the first failure, no new deletes start, and that failure is thrown
 * when the running deletes have ended. Its outcome is `definite` only if it is certain that no key was deleted.
 */
export const deleteEach = async (
  keys: ReadonlyArray<string>,
  deleteOne: (key: string) => Promise<void>
): Promise<void> => {
  let next = 0
  let changing = false
  let failure: unknown
  const worker = async (): Promise<void> => {
    while (next < keys.length && failure === undefined) {
      try {
        await deleteOne(keys[next++]!)
        changing = true
      } catch (error) {
        if (error instanceof CloudFault && error.failure.reason === "NotFound") continue
        changing ||= error instanceof CloudFault && error.failure.outcome === "indefinite"
        failure ??= error
      }
    }
  }
  await Promise.all(Array.from({ length: Math.min(limits.cloudDeletesRunning, keys.length) }, worker))
  if (failure === undefined) return
  if (!changing || !(failure instanceof CloudFault)) throw failure
  throw new CloudFault({ ...failure.failure, outcome: "indefinite" }, failure.key)
}

/** Returns a message if a bucket's key prefix is invalid. */
export const findPrefixProblem = (prefix: string): string | undefined => {
  if (prefix === "") return undefined
  const problem = prefix.endsWith("/") ? findKeyProblem(prefix.slice(0, -1)) : 'it must end in "/"'
  return problem === undefined ? undefined : `prefix "${prefix}": ${problem}`
}

/**
 * Returns the smallest possible key after `name`. It is for stores that can start a list only at a name, not after it.
 * "-" is the smallest character that keys can contain (request-check.ts), so no key lies between `name` and the result.
 * A zero byte would also work, but XML does not allow it.
 */
export const successorOf = (name: string): string => `${name}-`

/**
 * Reads pages of a list until it has enough keys. A page may be short, or even empty, although more keys follow. Names
 * that are not valid keys, such as other programs' objects and the folder markers of web consoles, are skipped. The
 * call fails if keys are out of order, because callers would then miss some keys. If the call reaches the page limit,
 * it fails instead of returning an incomplete list.
 */
export const listPages = async (
  request: { readonly after?: string; readonly limit: number },
  read: (
    token: string | undefined,
    pageMax: number
  ) => Promise<{ readonly heads: ReadonlyArray<ObjectHead>; readonly token: string | undefined }>
): Promise<ReadonlyArray<ObjectHead>> => {
  const { after, limit } = request
  const heads: Array<ObjectHead> = []
  let token: string | undefined
  let last = after
  for (let pages = 0; pages < objectStoreLimits.cloudListPagesMax; pages++) {
    // If the first page was not enough, there may be many names that are not keys, so later pages have the maximum
    // size.
    const page = await read(token, pages === 0 ? limit : portLimits.listKeysMax)
    for (const head of page.heads) {
      if (findKeyProblem(head.key) !== undefined) continue
      if (heads.length === limit) return heads
      if (last !== undefined && head.key <= last) throw outOfOrder(last, head.key)
      if (!Number.isSafeInteger(head.objectBytes))
        throw cloudFault("Unavailable", `the list has no size for ${head.key}`)
      heads.push(head)
      last = head.key
    }
    token = page.token
    if (token === undefined || heads.length === limit) return heads
  }
  const text = `list: ${objectStoreLimits.cloudListPagesMax} pages held ${heads.length} of ${limit} keys, and more keys follow`
  throw cloudFault("Unavailable", text, {
    fix: "if other programs keep objects in this bucket, give Meridian its own prefix in the bucket's URL, or its own bucket"
  })
}

const outOfOrder = (last: string, key: string): CloudFault =>
  cloudFault("Corrupt", `the store lists ${key} after ${last}, not in byte order`, {
    fix: "use an account without hierarchical namespace"
  })
