/**
 * Drives a headless Chromium through the DevTools protocol over Node's WebSocket, without a test library. The browser
 * has a temporary profile, which is deleted when it closes. Its background networking is disabled.
 */
import { strict as assert } from "node:assert"
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { until } from "../support/until.ts"
import { isInstalled, start, stop } from "./child-process.ts"

const programs = [process.env["MERIDIAN_TEST_CHROMIUM"], "chromium", "chromium-browser", "google-chrome"]
const startDeadlineMs = 60_000
const answerDeadlineMs = 30_000

const flags = [
  "--headless",
  "--disable-gpu",
  // Grayscale text makes screenshots smaller, and has no color fringes when they are scaled.
  "--disable-lcd-text",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--remote-debugging-port=0"
]

const installed = (): string | undefined =>
  programs.find((program): program is string => program !== undefined && isInstalled(program))

export const chromiumMissing = (): string | undefined =>
  installed() === undefined
    ? "Chromium is missing: apt-get install chromium, or name one in MERIDIAN_TEST_CHROMIUM"
    : undefined

export interface Browser {
  /** Stops the browser and deletes its profile. */
  readonly close: () => Promise<void>
  readonly open: (url: string, options: PageOptions) => Promise<Page>
}

export interface PageOptions {
  readonly width: number
  readonly height: number
  readonly scheme: "light" | "dark"
  readonly isStill?: boolean
}

export interface Page {
  /** Evaluates an expression in the page, and awaits the result if it is a promise. */
  readonly evaluate: (expression: string) => Promise<unknown>
  readonly press: (key: "Tab" | "Enter") => Promise<void>
  /** Returns a PNG of the viewport, or of its top `height` pixels. */
  readonly screenshot: (height?: number) => Promise<Buffer>
  /** The page's errors: exceptions, console errors, and Content Security Policy violations. */
  readonly complaints: readonly string[]
  /** The URLs that the page has requested. */
  readonly asked: readonly string[]
}

export async function startChromium(dir: string): Promise<Browser> {
  const program = installed()
  assert(program !== undefined, "Chromium is installed")
  // As root, Chromium starts only without its sandbox. That is acceptable because it loads only our own page.
  const forRoot = process.getuid?.() === 0 ? ["--no-sandbox"] : []
  const profile = mkdtempSync(join(tmpdir(), "meridian-chromium-"))
  const running = start(program, [...flags, ...forRoot, `--user-data-dir=${profile}`, "about:blank"], {
    logFile: join(dir, "chromium.log")
  })
  const portFile = join(profile, "DevToolsActivePort")
  await until("Chromium listens", startDeadlineMs, () => {
    assert(running.isRunning(), "Chromium has ended: see chromium.log")
    return existsSync(portFile) && readFileSync(portFile, "utf8").includes("\n")
  })
  const port = Number(readFileSync(portFile, "utf8").split("\n")[0])
  return {
    open: (url, options) => openPage(port, url, options),
    close: async () => {
      await stop(running)
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
    }
  }
}

type Event = { readonly method: string; readonly params: Record<string, never> }

async function openPage(port: number, url: string, options: PageOptions): Promise<Page> {
  const opened = await fetch(`http://127.0.0.1:${port}/json/new?about:blank`, { method: "PUT" })
  const { webSocketDebuggerUrl } = (await opened.json()) as { readonly webSocketDebuggerUrl: string }
  const [complaints, asked]: [string[], string[]] = [[], []]
  const send = await connect(webSocketDebuggerUrl, (event) => note(event, complaints, asked))
  for (const domain of ["Page", "Runtime", "Log", "Network"]) await send(`${domain}.enable`)
  const { width, height, scheme, isStill = false } = options
  await send("Emulation.setDeviceMetricsOverride", { width, height, deviceScaleFactor: 1, mobile: false })
  const features = [
    { name: "prefers-color-scheme", value: scheme },
    { name: "prefers-reduced-motion", value: isStill ? "reduce" : "no-preference" }
  ]
  await send("Emulation.setEmulatedMedia", { features })
  // Without focus emulation, a background tab would count as hidden.
  await send("Emulation.setFocusEmulationEnabled", { enabled: true })
  await send("Emulation.setScrollbarsHidden", { hidden: true })
  await send("Page.navigate", { url })
  return {
    complaints,
    asked,
    evaluate: async (expression) => {
      const answer = (await send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true })) as {
        readonly result: { readonly value?: unknown }
        readonly exceptionDetails?: { readonly text: string; readonly exception?: { readonly description?: string } }
      }
      const thrown = answer.exceptionDetails
      assert(thrown === undefined, `${expression}: ${thrown?.exception?.description ?? thrown?.text}`)
      return answer.result.value
    },
    press: async (key) => {
      const windowsVirtualKeyCode = key === "Tab" ? 9 : 13
      const text = key === "Enter" ? { text: "\r" } : {}
      await send("Input.dispatchKeyEvent", { type: "keyDown", key, code: key, windowsVirtualKeyCode, ...text })
      await send("Input.dispatchKeyEvent", { type: "keyUp", key, code: key, windowsVirtualKeyCode })
    },
    screenshot: async (shownHeight) => {
      const clip = shownHeight === undefined ? undefined : { x: 0, y: 0, width, height: shownHeight, scale: 1 }
      // A tab in the background may never paint the frame that the capture waits for.
      await send("Page.bringToFront")
      // Do not capture beyond the viewport. Chromium would briefly resize the window, which changes the page's layout.
      const { data } = (await send("Page.captureScreenshot", { clip })) as { readonly data: string }
      return Buffer.from(data, "base64")
    }
  }
}

function note({ method, params }: Event, complaints: string[], asked: string[]): void {
  const text = JSON.stringify(params).slice(0, 500)
  if (method === "Runtime.exceptionThrown") complaints.push(text)
  if (method === "Runtime.consoleAPICalled" && params["type"] === "error") complaints.push(text)
  if (method === "Log.entryAdded" && params["entry"]["level"] === "error") complaints.push(text)
  if (method === "Network.requestWillBeSent") asked.push(params["request"]["url"])
}

type Send = (method: string, params?: object) => Promise<unknown>

async function connect(url: string, onEvent: (event: Event) => void): Promise<Send> {
  const socket = new WebSocket(url)
  const waiting = new Map<number, (answer: { readonly result?: unknown; readonly error?: unknown }) => void>()
  await new Promise<void>((resolve, reject) => {
    socket.addEventListener("open", () => resolve())
    socket.addEventListener("error", () => reject(new Error(`cannot connect to ${url}`)))
  })
  socket.addEventListener("message", ({ data }) => {
    const message = JSON.parse(String(data)) as Event & { readonly id?: number }
    if (message.id === undefined) return onEvent(message)
    waiting.get(message.id)?.(message)
    waiting.delete(message.id)
  })
  let last = 0
  return (method, params = {}) => {
    const id = ++last
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`Chromium gave no answer to ${method}`)), answerDeadlineMs)
      waiting.set(id, ({ result, error }) => {
        clearTimeout(timer)
        if (error === undefined) resolve(result)
        else reject(new Error(`${method}: ${JSON.stringify(error)}`))
      })
      socket.send(JSON.stringify({ id, method, params }))
    })
  }
}
