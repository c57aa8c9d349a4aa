/**
 * Checks the links and source paths in all Markdown files, the links to the manual in messages and alerts, and the README of the
 * installed package.
 */
import { existsSync, globSync, readFileSync } from "node:fs"
import { dirname, join, normalize } from "node:path"
import { assert, describe, it } from "vitest"
import { repository } from "../../support/repository.ts"

const FOLDERS = "{backends,bin,core,docs,regions,replication,reports,terraform}"
const PAGES = ["*.md", `${FOLDERS}/**/*.md`, "test/**/*.md"]
const README_CHARACTERS_MAX = 6_000

const read = (file: string) => readFileSync(join(repository, file), "utf8")
const proseOf = (page: string) => read(page).replaceAll(/^```.*?^```/gms, "")

/** Returns the relative links of a page, each as a path from the root with its anchor. */
const linksOf = (page: string) =>
  [...proseOf(page).matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].map(([, link]) =>
    link!.startsWith("#") ? page + link : normalize(join(dirname(page), link!))
  )

/** Derives anchors from headings as GitHub does. */
const anchorsOf = (page: string) =>
  [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-")
  )

const isBroken = (link: string) => {
  const [file, anchor] = link.split("#") as [string, string?]
  if (!existsSync(join(repository, file))) return true
  return anchor !== undefined && file.endsWith(".md") && !anchorsOf(file).includes(anchor)
}

const brokenLinks = (patterns: string[], findLinks: (file: string) => string[]) => {
  const links = globSync(patterns, { cwd: repository }).flatMap((file) =>
    findLinks(file).map((link) => ({ file, link }))
  )
  assert.isAbove(links.length, 10)
  return links.filter(({ link }) => isBroken(link)).map(({ file, link }) => `${file}: ${link}`)
}

describe("links", () => {
  it("lead from every page to an existing file and heading", () => {
    assert.deepEqual(brokenLinks(PAGES, linksOf), [])
  })

  it("lead from messages, comments and alerts to an existing page and heading", () => {
    const mentionsOf = (file: string) => read(file).match(/(?<![\w/.])docs\/[\w/-]+\.md(#[\w-]+)?/g) ?? []
    assert.deepEqual(brokenLinks([`${FOLDERS}/**/*.{ts,tf,yaml,yml,json}`], mentionsOf), [])
  })
})

describe("paths in code spans", () => {
  const spans = globSync(PAGES, { cwd: repository }).flatMap((page) =>
    Array.from(proseOf(page).matchAll(/`([^`]+)`/g), ([, path]) => ({ page, path: path! }))
  )

  /** Skips paths with a wildcard, or with a placeholder such as `NAME` or `NN`. */
  const missingPaths = (pattern: RegExp, exists: (path: string) => boolean) => {
    const mentions = spans.filter(({ path }) => pattern.test(path) && !/\b(NAME|NN)\b/.test(path))
    assert.isAbove(mentions.length, 10)
    return mentions.filter(({ path }) => !exists(path)).map(({ page, path }) => `${page}: ${path}`)
  }

  it("exist if they start with a top-level folder", () => {
    const fromRoot = /^(backends|bin|core|docs|regions|replication|reports|terraform|test)\/[\w./-]+$/
    assert.deepEqual(
      missingPaths(fromRoot, (path) => existsSync(join(repository, path))),
      []
    )
  })

  it("match the end of a file's path if they name a TypeScript file", () => {
    const files = globSync([`${FOLDERS}/**/*.ts`, "test/**/*.ts"], { cwd: repository })
    assert.deepEqual(
      missingPaths(/^\w[\w./-]*\.ts$/, (path) => files.some((file) => `/${file}`.endsWith(`/${path}`))),
      []
    )
  })
})

describe("the README", () => {
  it("links only to files that the package includes", () => {
    const packaged: string[] = [...JSON.parse(read("package.json")).files, "README.md", "LICENSE"]
    const isPackaged = (file: string) => packaged.some((entry) => file === entry || file.startsWith(`${entry}/`))
    const files = linksOf("README.md").map((link) => link.split("#")[0]!)
    assert.deepEqual(
      files.filter((file) => !isPackaged(file)),
      []
    )
  })

  it("links to every task page, and stays short", () => {
    assert.includeMembers(linksOf("README.md"), globSync("docs/*.md", { cwd: repository }))
    assert.isAtMost(read("README.md").length, README_CHARACTERS_MAX)
  })
})

describe("the index of the manual", () => {
  it("links to every page", () => {
    const pages = globSync(["docs/*.md", "docs/*/*.md"], { cwd: repository })
    assert.includeMembers(["docs/README.md", ...linksOf("docs/README.md")], pages)
  })
})
