import { expect, it } from "vitest"
import { computeDigest } from "#backends/object/http/digest.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"

it("does not touch the released body of a call that was aborted", async () => {
  const body = bufferPool.allocate(16)
  bufferPool.release(body)
  await expect(computeDigest("sha256", [body], { signal: AbortSignal.abort() })).rejects.toThrow("cancelled")
})
