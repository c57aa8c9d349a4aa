// Goal: a bucket's threads take calls in bulk, survive hanging objects and their own death, and skip what nobody wants.
// Method: real threads on a temporary directory. An object that hangs is a named pipe, which blocks whoever opens it until
// someone opens its other end; threads that die or count are small programs in the real one's place.
import { execFileSync } from "node:child_process"
import {
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { afterEach, assert, describe, it, vi } from "vitest"
import { type DirectoryBucket } from "#backends/object/directory/bucket.ts"
import { type CallFailure, type DirectoryCall } from "#backends/object/directory/call.ts"
import { reasonOf } from "#backends/object/directory/error.ts"
import { BucketThreads, type BucketThreadsOptions } from "#backends/object/directory/threads.ts"
import { runningThreads } from "#backends/running-threads.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { type ObjectBytes } from "#core/ports/object-store.ts"
import { useManualTimers } from "../../../support/manual-timers.ts"
import { until } from "../../../support/until.ts"
import { watchBuffers } from "../../../support/watch-buffers.ts"

const cleanups: Array<() => void> = []
const openPipes: Array<number> = []

// A thread that still hangs would keep this process from ending.
afterEach(async () => {
  vi.restoreAllMocks()
  for (const cleanUp of cleanups.splice(0).toReversed()) cleanUp()
  await whenNoneRuns()
  for (const descriptor of openPipes.splice(0)) closeSync(descriptor)
})

const whenNoneRuns = () => until("all threads have exited", () => runningThreads().length === 0)

const makeBucket = (): DirectoryBucket => {
  const directory = mkdtempSync(join(tmpdir(), "meridian-threads-"))
  cleanups.push(() => rmSync(directory, { recursive: true, force: true }))
  mkdirSync(join(directory, ".tmp"))
  writeFileSync(join(directory, ".meridian-bucket"), '{"format":1,"bucket":"test"}\n')
  return { bucket: "test", directory, fsync: false, owner: "o~1~1", durableDirectories: new Set(), isClosed: false }
}

const PROGRAM = new URL("../../../../backends/object/directory/worker.ts", import.meta.url)

const makeThreads = (bucket: DirectoryBucket, options: Partial<BucketThreadsOptions> = {}): BucketThreads => {
  const defaults = { workerUrl: PROGRAM, work: "get", callsMax: 40, threadsMax: 1, behindMs: 0 } as const
  const threads = new BucketThreads({ bucket, ...defaults, ...options })
  cleanups.push(() => threads.close())
  return threads
}

/** A program in place of the threads' own. */
const program = (bucket: DirectoryBucket, text: string): URL => {
  const file = join(bucket.directory, "program.mjs")
  writeFileSync(file, `import { parentPort } from "node:worker_threads"\n${text}\n`)
  return pathToFileURL(file)
}

/** Blocks who opens it, until the function it gives is called. */
const hangingObject = (bucket: DirectoryBucket, key: string): (() => void) => {
  const path = join(bucket.directory, key)
  execFileSync("mkfifo", [path])
  const letGo = (): void => void openPipes.push(openSync(path, constants.O_RDWR | constants.O_NONBLOCK))
  cleanups.push(letGo)
  return letGo
}

interface Outcome<A> {
  readonly answer?: A
  readonly failure?: CallFailure
}

const callOf = <A>() => {
  const outcome = Promise.withResolvers<Outcome<A>>()
  const call: DirectoryCall<A> = {
    isAbandoned: () => false,
    succeed: (answer) => outcome.resolve({ answer }),
    fail: (failure) => outcome.resolve({ failure })
  }
  return { call, outcome: outcome.promise }
}

const getting = (threads: BucketThreads, key: string, into?: Buffer) => {
  const { call, outcome } = callOf<ObjectBytes>()
  return { call, outcome, left: threads.get({ key, into }, call) }
}

const textOf = async ({ outcome }: { readonly outcome: Promise<Outcome<ObjectBytes>> }): Promise<string> =>
  String((await outcome).answer?.bytes)

describe("threads that hang or die", () => {
  it("an object that hangs takes one thread; a further one reads on, and the number of threads is bounded", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const letGo = hangingObject(bucket, "hanging")
    const threads = makeThreads(bucket, { threadsMax: 2 })
    await getting(threads, "k").left
    assert.lengthOf(runningThreads(), 1)
    const hanging = getting(threads, "hanging")
    assert.strictEqual(await textOf(getting(threads, "k")), "body")
    assert.lengthOf(runningThreads(), 2)
    const several = Array.from({ length: 10 }, () => getting(threads, "k"))
    // Some may wait behind the object that hangs until it goes on.
    letGo()
    for (const get of several) assert.strictEqual(await textOf(get), "body")
    assert.lengthOf(runningThreads(), 2)
    assert.strictEqual(reasonOf((await hanging.outcome).failure?.cause), "NotFound", "a pipe is no object")
  })

  it("starts a second thread if the very first call hangs", async () => {
    const bucket = makeBucket()
    hangingObject(bucket, "hanging")
    const threads = makeThreads(bucket, { threadsMax: 2, callsMax: 100_000 })
    getting(threads, "hanging")
    await until("a get has started a second thread", () => {
      getting(threads, "k")
      return runningThreads().length === 2
    })
  })

  it("gets given up before they begin are not begun", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const letGo = hangingObject(bucket, "hanging")
    hangingObject(bucket, "never-opened")
    const threads = makeThreads(bucket)
    const hanging = getting(threads, "hanging")
    const abandoned = getting(threads, "never-opened")
    const wanted = getting(threads, "k")
    threads.giveUp(abandoned.call)
    letGo()
    assert.strictEqual(await textOf(wanted), "body")
    await Promise.all([hanging.left, abandoned.left, wanted.left])
    assert.strictEqual(reasonOf((await abandoned.outcome).failure?.cause), "Unavailable")
  })

  it("a thread that dies fails its gets definitely and its puts perhaps; another is started after a pause", async () => {
    const bucket = makeBucket()
    const workerUrl = program(bucket, 'parentPort.on("message", () => process.exit(1))')
    useManualTimers()
    for (const work of ["get", "put"] as const) {
      const threads = makeThreads(bucket, { workerUrl, work })
      const { call, outcome } = callOf<unknown>()
      const left =
        work === "get"
          ? threads.get({ key: "k" }, call as never)
          : threads.put({ key: "k", chunks: [Buffer.from("x")], mode: "if-absent" }, call as never)
      const { failure } = await outcome
      assert.deepStrictEqual([reasonOf(failure?.cause), failure?.changing], ["Unavailable", work === "put"])
      await left
      const soon = getting(threads, "k")
      assert.match(String((await soon.outcome).failure?.cause), /thread has exited/)
      await soon.left
      vi.advanceTimersByTime(objectStoreLimits.directoryThreadRestartMs)
      assert.notMatch(String((await getting(threads, "k").outcome).failure?.cause), /thread has exited/)
    }
  })

  it("puts are refused while the threads hang with some that nobody waits for: each would hold its body as long", async () => {
    const bucket = makeBucket()
    const goOn = join(bucket.directory, "go-on")
    const workerUrl = program(
      bucket,
      `import { existsSync } from "node:fs"
       let held = []
       setInterval(() => {
         if (!existsSync(${JSON.stringify(goOn)})) return
         parentPort.postMessage(held.map(({ id }) => ({ kind: "put", id })))
         held = []
       }, 1)
       parentPort.on("message", (requests) => held.push(...requests))`
    )
    const threads = makeThreads(bucket, { workerUrl, work: "put" })
    const putting = () => {
      const { call, outcome } = callOf<void>()
      return { outcome, left: threads.put({ key: "k", chunks: [Buffer.from("x")], mode: "if-absent" }, call) }
    }
    // A completed put shows that the thread has loaded its script.
    writeFileSync(goOn, "")
    await putting().left
    rmSync(goOn)
    const hanging = putting()
    const nowMs = performance.now()
    vi.spyOn(performance, "now").mockReturnValue(nowMs + limits.putStuckMs)
    const { failure } = await putting().outcome
    assert.deepStrictEqual([reasonOf(failure?.cause), failure?.changing], ["Unavailable", false])
    assert.match(String(failure?.cause), /threads are blocked/)
    writeFileSync(goOn, "")
    await hanging.left
    assert.isUndefined((await putting().outcome).failure)
  })

  it("a program that does not load fails the calls and says why", async () => {
    const bucket = makeBucket()
    const threads = makeThreads(bucket, { workerUrl: program(bucket, 'throw new Error("broken on purpose")') })
    assert.match(String((await getting(threads, "k").outcome).failure?.cause), /broken on purpose/)
  })
})

describe("messages and memory", () => {
  it("a thread that is slow to start is not helped by further ones", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const threads = makeThreads(bucket, { threadsMax: 4 })
    const gets = Array.from({ length: 8 }, () => getting(threads, "k"))
    for (const get of gets) assert.strictEqual(await textOf(get), "body")
    // Asked at the very moment of an answer, when the thread has left the call before.
    const { call } = callOf<ObjectBytes>()
    let next: Promise<string> | undefined
    await threads.get({ key: "k" }, { ...call, succeed: () => (next = textOf(getting(threads, "k"))) })
    assert.strictEqual(await next, "body")
    assert.lengthOf(runningThreads(), 1)
  })

  it("starts no second thread while the first one is loading its script", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const finishLoading = hangingObject(bucket, "module")
    const workerUrl = program(
      bucket,
      `import { openSync, writeFileSync } from "node:fs"
       writeFileSync(new URL("loading", import.meta.url), "")
       openSync(new URL("module", import.meta.url))
       await import(${JSON.stringify(PROGRAM)})`
    )
    const threads = makeThreads(bucket, { workerUrl, threadsMax: 2 })
    const first = getting(threads, "k")
    await until("the script is loading", () => existsSync(join(bucket.directory, "loading")))
    const second = getting(threads, "k")
    assert.lengthOf(runningThreads(), 1)
    finishLoading()
    assert.deepStrictEqual(await Promise.all([first, second].map(textOf)), ["body", "body"])
  })

  it("gets asked in one turn of the loop are one message", async () => {
    const bucket = makeBucket()
    const workerUrl = program(
      bucket,
      `parentPort.on("message", (requests) => parentPort.postMessage(requests.map(({ id }) => (
        { kind: "failed", id, changing: false, reason: "Unavailable", message: "of " + requests.length }
      ))))`
    )
    const threads = makeThreads(bucket, { workerUrl })
    const gets = Array.from({ length: 30 }, () => getting(threads, "k"))
    for (const { outcome, left } of gets) {
      assert.match(String((await outcome).failure?.cause), /of 30$/)
      await left
    }
  })

  it("a get's bytes are memory of its own, as long as the range", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), Buffer.alloc(100_000, "0123456789"))
    const threads = makeThreads(bucket)
    const { call, outcome } = callOf<ObjectBytes>()
    await threads.get({ key: "k", range: { offset: 50_001, length: 70_000 } }, call)
    const { bytes, objectBytes } = (await outcome).answer!
    assert.deepStrictEqual([bytes.length, bytes.buffer.byteLength, objectBytes], [49_999, 49_999, 100_000])
    assert.strictEqual(bytes.toString("latin1", 0, 5), "12345")
  })

  it("close ends threads that are idle at once, and those that hang when they go on", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const letGo = hangingObject(bucket, "hanging")
    const idle = makeThreads(bucket)
    await getting(idle, "k").left
    const busy = makeThreads(bucket, { threadsMax: 2 })
    await getting(busy, "k").left
    getting(busy, "hanging")
    const behind = getting(busy, "k")
    await behind.outcome
    idle.close()
    busy.close()
    assert.isAbove(runningThreads().length, 0)
    letGo()
    await whenNoneRuns()
  })
})

describe("pooled buffers", () => {
  const pooledCopyOf = (text: string): Buffer => bufferPool.allocate(text.length).fill(text)

  it("a put writes pooled and ordinary chunks in order, although the caller releases its buffer at once", async () => {
    const bucket = makeBucket()
    const allocatedBytes = watchBuffers()
    const pooled = pooledCopyOf("345")
    const chunks = [Buffer.from("1"), Buffer.from("2"), pooled, Buffer.alloc(0), pooled.subarray(2), Buffer.from("6")]
    const threads = makeThreads(bucket, { work: "put" })
    const left = threads.put({ key: "k", chunks, mode: "if-absent" }, callOf<void>().call)
    bufferPool.release(pooled)
    await left
    assert.strictEqual(readFileSync(join(bucket.directory, "k"), "utf8"), "1234556")
    assert.strictEqual(allocatedBytes(), 0)
  })

  it("a put copies ordinary chunks when the pool has no room for them", async () => {
    const bucket = makeBucket()
    vi.spyOn(bufferPool, "allocate").mockImplementation((bytes) => Buffer.allocUnsafeSlow(bytes))
    const chunks = [Buffer.alloc(3, "a")]
    await makeThreads(bucket, { work: "put" }).put({ key: "k", chunks, mode: "if-absent" }, callOf<void>().call)
    assert.deepStrictEqual([readFileSync(join(bucket.directory, "k"), "utf8"), String(chunks[0])], ["aaa", "aaa"])
  })

  it("a get reads into the caller's buffer if the bytes fit, and into a new buffer otherwise", async () => {
    const bucket = makeBucket()
    writeFileSync(join(bucket.directory, "k"), "body")
    const threads = makeThreads(bucket)
    const [large, small] = [pooledCopyOf("......"), pooledCopyOf("...")]
    const { bytes } = (await getting(threads, "k", large).outcome).answer!
    assert.deepStrictEqual([String(bytes), String(large), bytes.buffer === large.buffer], ["body", "body..", true])
    assert.deepStrictEqual([await textOf(getting(threads, "k", small)), String(small)], ["body", "..."])
    assert.strictEqual(await textOf(getting(threads, "k", Buffer.alloc(10))), "body")
    for (const pooled of [large, small]) bufferPool.release(pooled)
  })

  it("an abandoned get retains its buffer until the thread has responded", async () => {
    const bucket = makeBucket()
    const letGo = hangingObject(bucket, "hanging")
    const threads = makeThreads(bucket)
    const allocatedBytes = watchBuffers()
    const into = pooledCopyOf("....")
    const hanging = getting(threads, "hanging", into)
    threads.giveUp(hanging.call)
    bufferPool.release(into)
    assert.isAbove(allocatedBytes(), 0)
    letGo()
    await hanging.left
    assert.strictEqual(allocatedBytes(), 0)
  })

  it("a released buffer is rejected without using up a slot, and a crashed thread releases its buffers", async () => {
    const bucket = makeBucket()
    const workerUrl = program(bucket, 'parentPort.on("message", () => process.exit(1))')
    const threads = makeThreads(bucket, { workerUrl, callsMax: 1 })
    const allocatedBytes = watchBuffers()
    const [released, into] = [pooledCopyOf("...."), pooledCopyOf("....")]
    bufferPool.release(released)
    assert.match(await getting(threads, "k", released).left.then(String, String), /after its last release/)
    const get = getting(threads, "k", into)
    bufferPool.release(into)
    assert.match(String((await get.outcome).failure?.cause), /thread failed/)
    assert.strictEqual(allocatedBytes(), 0)
  })
})
