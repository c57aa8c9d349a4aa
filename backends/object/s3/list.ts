/**
 * Lists an S3 bucket as `ObjectStore.list` requires: in byte order of the keys, starting after a given key, and up to a
 * limit.
 *
 * An ordinary S3 bucket supports such a listing directly. A directory bucket (S3 Express) does not, so express-list.ts
 * lists it.
 *
 * Keys that Meridian could not have written, such as other programs' objects and the folder markers of web consoles,
 * are skipped.
 */
import { type _Object, ListObjectsV2Command, type S3Client } from "@aws-sdk/client-s3"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { type ObjectHead } from "#core/ports/object-store.ts"
import { findKeyProblem, type ListRequest } from "#backends/object/request-check.ts"
import { S3Fault } from "./client.ts"

export interface ListedBucket {
  readonly client: S3Client
  readonly bucket: string
  /** The prefix that is added to every key in the store. Callers do not see it. */
  readonly prefix: string
}

export const listOrdered = async (
  place: ListedBucket,
  request: ListRequest,
  signal: AbortSignal
): Promise<ReadonlyArray<ObjectHead>> => {
  const { after, limit } = request
  const heads: Array<ObjectHead> = []
  let last = after ?? ""
  let token: string | undefined
  for (let page = 0; page < objectStoreLimits.storeListPagesMax; page++) {
    const response = await place.client.send(
      new ListObjectsV2Command({
        Bucket: place.bucket,
        Prefix: place.prefix + request.prefix,
        MaxKeys: limit - heads.length,
        ...(token === undefined ? {} : { ContinuationToken: token }),
        ...(token !== undefined || after === undefined || after === "" ? {} : { StartAfter: place.prefix + after })
      }),
      { abortSignal: signal }
    )
    for (const head of headsOf(place, request.prefix, response.Contents ?? [])) {
      if (head.key <= last) throw new S3Fault("OutOfOrder", `"${head.key}" is listed after "${last}"`)
      last = head.key
      if (heads.length < limit) heads.push(head)
    }
    token = response.IsTruncated === true ? response.NextContinuationToken : undefined
    if (token === undefined || heads.length === limit) return heads
  }
  const text = `${objectStoreLimits.storeListPagesMax} pages did not have enough matching keys under "${request.prefix}"`
  throw new S3Fault("TooManyKeys", `${text}: list with a longer prefix`)
}

export const headsOf = (place: ListedBucket, prefix: string, contents: ReadonlyArray<_Object>): Array<ObjectHead> =>
  contents.flatMap(({ Key = "", Size = 0 }) => {
    if (!Key.startsWith(place.prefix)) return []
    const key = Key.slice(place.prefix.length)
    return key.startsWith(prefix) && findKeyProblem(key) === undefined ? [{ key, objectBytes: Size }] : []
  })
