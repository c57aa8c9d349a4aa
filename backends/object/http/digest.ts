/**
 * Provides the checksum of an object's body without stalling the main thread. A large body is hashed on a worker
 * thread. If no thread is available or the thread is lost, the main thread hashes the body in slices.
 *
 * The buckets of a quorum get the same array of chunks at the same time, so that array identifies the body, and they
 * share one computation. The result is not kept, because the chunks may change after their PUTs have ended.
 */
import { setImmediate } from "node:timers/promises"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import type { ObjectBody } from "#core/ports/object-store.ts"
import { crcText } from "#backends/object/bytes.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { JOB_SERVICE, type JobRequest, type JobResult } from "#backends/threads/job-service.ts"
import { type BucketCall, isWorthAThread } from "./call.ts"
import { type DigestAlgorithm, type DigestInput, digestJob, makeHasher } from "./digest-job.ts"

const running: Readonly<Record<DigestAlgorithm, WeakMap<ObjectBody, Promise<string>>>> = {
  crc32c: new WeakMap(),
  md5: new WeakMap(),
  sha256: new WeakMap()
}

/** Returns the digest as the stores write it: SHA-256 in hexadecimal, and the others in Base64. */
export const computeDigest = (algorithm: DigestAlgorithm, chunks: ObjectBody, call: BucketCall): Promise<string> => {
  // An SDK continues to prepare a request that was aborted, although the caller may have released the chunks.
  if (call.signal.aborted) return Promise.reject(new Error("the call was cancelled before its checksum was computed"))
  if (algorithm === "crc32c" && chunks.crc32c !== undefined) return Promise.resolve(crcText(chunks.crc32c))
  return running[algorithm].getOrInsertComputed(chunks, () =>
    hash({ algorithm, chunks }, call).finally(() => running[algorithm].delete(chunks))
  )
}

const hash = async (input: DigestInput, call: BucketCall): Promise<string> => {
  const release = bufferPool.hold(input.chunks)
  try {
    return (await hashOnThread(input, call)) ?? (await hashInSlices(input))
  } finally {
    release()
  }
}

const hashOnThread = (input: DigestInput, { threads, priority = "foreground" }: BucketCall) =>
  new Promise<string | undefined>((resolve) => {
    const thread = isWorthAThread(input.chunks) ? threads?.pick(JOB_SERVICE, priority) : undefined
    if (thread === undefined) return resolve(undefined)
    const body: JobRequest = { name: digestJob.name, input }
    thread.open<never, JobResult>(
      { service: JOB_SERVICE, body },
      {
        onMessage: (result) => resolve("output" in result ? (result.output as string) : undefined),
        onEnd: () => resolve(undefined)
      }
    )
  })

const hashInSlices = async ({ algorithm, chunks }: DigestInput): Promise<string> => {
  const hasher = makeHasher(algorithm)
  let bytesInTurn = 0
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += objectStoreLimits.cloudHashSliceBytes) {
      if (bytesInTurn >= objectStoreLimits.cloudHashSliceBytes) bytesInTurn = await setImmediate(0)
      const slice = chunk.subarray(at, at + objectStoreLimits.cloudHashSliceBytes)
      hasher.update(slice)
      bytesInTurn += slice.length
    }
  }
  return hasher.finish()
}
