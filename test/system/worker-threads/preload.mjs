/**
 * Runs before the bundle on every thread of an agent (`--import`). It changes limits, and injects the faults that
 * thread-faults.ts requests. It is JavaScript because stripping types would add to the memory of each thread.
 *
 * The test and the threads communicate through files in one directory:
 *
 *     PRIORITY.SERVICE    requests a fault for the next thread that has such work
 *     hit.ID              claims the fault. It is a symbolic link to THREAD, the ids of the process and the thread
 *     fifo.ID             blocks the thread until the test writes to it
 *     lost.THREAD         the agent has given up on that thread
 *     collected.PID       the agent has run a full garbage collection, after SIGUSR2
 */
import { existsSync, openSync, readFileSync, readSync, symlinkSync, writeFileSync } from "node:fs"
import { registerHooks } from "node:module"
import { join } from "node:path"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { isMainThread, parentPort, threadId, Worker, workerData } from "node:worker_threads"

const { dir, limits } = JSON.parse(process.env.MERIDIAN_TEST_THREAD_FAULTS)

/** The bundle exports no limits, so their definitions are replaced while it loads. */
function changeLimits() {
  const definition = new RegExp(`^  (${Object.keys(limits).join("|")}): .*$`, "gm")
  registerHooks({
    load: (url, context, nextLoad) => {
      const loaded = nextLoad(url, context)
      if (!url.includes("/dist/")) return loaded
      const source = String(loaded.source).replace(
        definition,
        (_, name) => `  ${name}: ${JSON.stringify(limits[name])},`
      )
      return { ...loaded, source }
    }
  })
}

function reportLostThreads() {
  const terminate = Reflect.get(Worker.prototype, "terminate")
  const names = new WeakMap()
  // Record each worker's id now, because it is no longer available after the worker exits.
  process.on("worker", (worker) => names.set(worker, `${process.pid}.${worker.threadId}`))
  Worker.prototype.terminate = function () {
    writeFileSync(join(dir, `lost.${names.get(this)}`), "")
    return terminate.call(this)
  }
}

function collectOnSignal() {
  const registry = new FinalizationRegistry(() => writeFileSync(join(dir, `collected.${process.pid}`), ""))
  const registerGarbage = () => registry.register({}, undefined)
  process.on("SIGUSR2", () => {
    registerGarbage()
    setFlagsFromString("--expose-gc")
    runInNewContext("gc")()
  })
}

/**
 * The first messages of a connection get no faults, so that faults hit records instead of the handshakes of clients
 * that reconnect.
 */
const SETUP_MESSAGES = 12

const sleep = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

const FAULTS = {
  none: () => {},
  exit: () => process.exit(1),
  throw: () => {
    throw new Error("injected fault")
  },
  hang: () => sleep(Infinity),
  // Blocks in a system call, in which a thread cannot be terminated. The call later writes garbage to the buffer that
  // the work was meant to fill.
  block: (id, body) => {
    const target = body?.target ?? body?.request?.into ?? Buffer.alloc(1)
    readSync(openSync(join(dir, `fifo.${id}`), "r"), target)
  }
}

/** Injects a requested fault when the thread gets a message of the service, or when it is about to send a result. */
function injectFaults(priority) {
  const channels = new Map()
  const inject = (moment, messages) => {
    for (const { kind, id, service, body } of messages) {
      if (kind === "open") channels.set(id, { service, spared: service === "connection" ? SETUP_MESSAGES : 0 })
      if (kind === "end") channels.delete(id)
      const channel = channels.get(id)
      if (channel === undefined || kind === "close" || channel.spared-- > 0) continue
      const fault = claim(join(dir, `${priority}.${channel.service}`), moment)
      if (fault !== undefined) FAULTS[fault.kind](fault.id, body)
    }
  }
  const [on, postMessage] = [parentPort.on.bind(parentPort), parentPort.postMessage.bind(parentPort)]
  parentPort.on = (event, listener) =>
    on(event, (messages) => {
      if (event === "message") inject("before", messages)
      listener(messages)
    })
  parentPort.postMessage = (messages, transfer) => {
    inject("after", messages)
    postMessage(messages, transfer)
  }
}

function claim(file, moment) {
  if (!existsSync(file)) return undefined
  try {
    const fault = JSON.parse(readFileSync(file, "utf8"))
    if (fault.moment !== moment) return undefined
    symlinkSync(`${process.pid}.${threadId}`, join(dir, `hit.${fault.id}`))
    return fault
  } catch (error) {
    // Another thread has claimed the fault first.
    if (error.code === "ENOENT" || error.code === "EEXIST") return undefined
    throw error
  }
}

if (isMainThread) {
  changeLimits()
  reportLostThreads()
  collectOnSignal()
} else if (workerData?.priority !== undefined) {
  injectFaults(workerData.priority)
}
