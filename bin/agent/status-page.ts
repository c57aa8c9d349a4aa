/**
 * The status page that an agent serves at `/`. Its content security policy allows only the inline script and style, and
 * requests to this agent.
 *
 * The page is loaded on the first request. It is read from the bundle's directory (bin/launcher/page.mjs), or built
 * from the sources.
 */
import { hash } from "node:crypto"
import { readFile } from "node:fs/promises"
import { fileURLToPath } from "node:url"

export interface WebFile {
  readonly type: string
  readonly body: string | Buffer
  /** The value of the Content-Security-Policy header. */
  readonly policy: string
}

let reading: Promise<WebFile> | undefined

export const statusPage = (): Promise<WebFile> => {
  reading ??= readHtml().then(htmlFile, (error: unknown) => {
    // The next request tries again.
    reading = undefined
    throw error
  })
  return reading
}

export const htmlFile = (body: string): WebFile => ({ type: "text/html; charset=utf-8", body, policy: policyOf(body) })

interface Builder {
  readonly buildPage: (root: string) => Promise<{ readonly html: string } | undefined>
}

/** The import path is computed, so that the bundler does not include itself in the bundle. */
const readHtml = async (): Promise<string> => {
  if (!import.meta.url.endsWith(".ts")) return await readFile(new URL("./status-page.html", import.meta.url), "utf8")
  const builder = new URL("../launcher/page.mjs", import.meta.url).href
  const { buildPage } = (await import(builder)) as Builder
  return (await buildPage(fileURLToPath(new URL("../..", import.meta.url))))!.html
}

const policyOf = (html: string): string => {
  const hashOf = (element: "style" | "script"): string => {
    const text = new RegExp(`<${element}[^>]*>(.*?)</${element}>`, "s").exec(html)?.[1] ?? ""
    return `'sha256-${hash("sha256", text, "base64")}'`
  }
  return [
    "default-src 'none'",
    `style-src ${hashOf("style")}`,
    `script-src ${hashOf("script")}`,
    "connect-src 'self'",
    "img-src 'self' data:",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'"
  ].join("; ")
}
