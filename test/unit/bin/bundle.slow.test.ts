/**
 * Goal: the bundle is built when it is missing or older than the sources, not otherwise, safely by two at once, and what
 * does not build is said with file and line. Method: bin/launcher/bundle.mjs on a tiny source tree of its own.
 */
import { spawn, spawnSync } from "node:child_process"
import { mkdirSync, readFileSync, readdirSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { assert, describe, it } from "vitest"
import { repository } from "../../support/repository.ts"
import { temporaryDirectory } from "./temporary-directory.ts"

interface Bundle {
  readonly ensureBundle: (root: string) => Promise<void>
}

// Plain JavaScript without types of its own.
const { ensureBundle } = (await import(join(repository, "bin/launcher/bundle.mjs") as string)) as Bundle

const bundleFile = (root: string): string => join(root, "dist/meridian.mjs")

const write = (root: string, path: string, text: string): void => {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text)
}

const sourceTree = (): string => {
  const root = temporaryDirectory()
  write(root, "package.json", JSON.stringify({ type: "module", imports: { "#core/*": "./core/*" } }))
  write(
    root,
    "bin/meridian.ts",
    'import { text } from "#core/text.ts"\nconsole.log(text, (await import("./lazy.ts")).lazy)\n'
  )
  write(root, "bin/lazy.ts", 'export const lazy = "lazy"\n')
  write(root, "core/text.ts", 'export const text: string = "first"\n')
  write(root, "bin/agent/worker.ts", "export {}\n")
  write(root, "backends/metadata/sqlite/worker.ts", "export {}\n")
  write(root, "backends/object/directory/worker.ts", "export {}\n")
  symlinkSync(join(repository, "node_modules"), join(root, "node_modules"))
  return root
}

const run = (root: string): string =>
  spawnSync(process.execPath, [bundleFile(root)], { encoding: "utf8" }).stdout.trim()

const failure = async (root: string): Promise<string> => {
  try {
    await ensureBundle(root)
  } catch (error) {
    return (error as Error).message
  }
  return assert.fail("it was built")
}

describe("bundle", () => {
  it("sources that do not build are named with file and line, and what was built before stays", async () => {
    const root = sourceTree()
    await ensureBundle(root)
    write(root, "core/text.ts", "\nexport const text = = 1\n")
    assert.match(await failure(root), /core\/text\.ts:2:/)
    assert.strictEqual(run(root), "first lazy")
    assert.deepStrictEqual(
      readdirSync(join(root, "dist")).filter((name) => name.startsWith(".build")),
      [],
      "nothing half done"
    )
  })

  it("a missing import is named", async () => {
    const root = sourceTree()
    write(root, "core/text.ts", 'export { text } from "./other.ts"\n')
    assert.match(await failure(root), /core\/text\.ts:1: .*other\.ts/)
  })

  it("does not print the YAML that it parses, whatever the environment says", async () => {
    const root = sourceTree()
    write(root, "core/text.ts", 'import { parse } from "yaml"\nexport const text = parse("{ a: b, password: c }").a\n')
    await ensureBundle(root)
    const env = { LOG_STREAM: "agents", LOG_TOKENS: "1" }
    assert.strictEqual(spawnSync(process.execPath, [bundleFile(root)], { encoding: "utf8", env }).stdout, "b lazy\n")
  })

  it("is built once, and again after an edit", async () => {
    const root = sourceTree()
    await ensureBundle(root)
    assert.strictEqual(run(root), "first lazy")
    const builtAtMs = statSync(bundleFile(root)).mtimeMs
    await ensureBundle(root)
    assert.strictEqual(statSync(bundleFile(root)).mtimeMs, builtAtMs)
    write(root, "core/text.ts", 'export const text: string = "the second"\n')
    await ensureBundle(root)
    assert.strictEqual(run(root), "the second lazy")
  })

  it("is built again if its list of inputs is empty", async () => {
    const root = sourceTree()
    await ensureBundle(root)
    write(root, "dist/.inputs.json", "")
    write(root, "core/text.ts", 'export const text: string = "the second"\n')
    await ensureBundle(root)
    assert.strictEqual(run(root), "the second lazy")
  })

  it("is built again after a source is replaced by an older file, and after a change of the dependencies", async () => {
    const root = sourceTree()
    await ensureBundle(root)
    write(root, "core/text.ts", 'export const text: string = "older"\n')
    utimesSync(join(root, "core/text.ts"), 1_000, 1_000)
    await ensureBundle(root)
    assert.strictEqual(run(root), "older lazy")
    const builtAtMs = statSync(bundleFile(root)).mtimeMs
    write(root, "package-lock.json", "{}")
    await ensureBundle(root)
    assert.isAbove(statSync(bundleFile(root)).mtimeMs, builtAtMs)
  })

  it("is built again after an edit of the status page", async () => {
    const root = sourceTree()
    const page = {
      "main.ts": "console.log(1)",
      "page.css": "a { color: red }",
      "page.html": "/* style */ /* program */"
    }
    for (const [name, text] of Object.entries(page)) write(root, `reports/status/page/${name}`, text)
    await ensureBundle(root)
    for (const [name, text] of [
      ["page.css", "b{color:red}"],
      ["page.html", "<title>"]
    ] as const) {
      write(root, `reports/status/page/${name}`, text)
      await ensureBundle(root)
      assert.include(readFileSync(join(root, "dist/status-page.html"), "utf8"), text)
    }
  })

  it("what only running programs need is left out of packages", async () => {
    const root = sourceTree()
    const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as object
    write(root, "package.json", JSON.stringify({ ...manifest, name: "packed", version: "1.0.0", files: ["dist"] }))
    await ensureBundle(root)
    const before = readdirSync(join(root, "dist"))
    write(root, "bin/lazy.ts", 'export const lazy = "other"\n')
    await ensureBundle(root)
    const all = readdirSync(join(root, "dist"))
    // npm would read all of it.
    rmSync(join(root, "node_modules"))
    const { stdout } = spawnSync("npm", ["pack", "--dry-run", "--json"], { cwd: root, encoding: "utf8" })
    const [{ files }] = JSON.parse(stdout) as [{ readonly files: ReadonlyArray<{ readonly path: string }> }]
    const packed = files.map(({ path }) => path.replace("dist/", ""))
    const left = all.filter((name) => !packed.includes(name))
    assert.isNotEmpty(left.filter((name) => name.startsWith("chunk-")))
    assert.includeMembers([...before, ".npmignore"], left)
    assert.include(packed, "meridian.mjs")
  })

  it("a running program can still load the chunks of its own build after the next one", async () => {
    const root = sourceTree()
    await ensureBundle(root)
    const before = readdirSync(join(root, "dist"))
    write(root, "bin/lazy.ts", 'export const lazy = "other"\n')
    await ensureBundle(root)
    assert.includeMembers(readdirSync(join(root, "dist")), before)
    assert.strictEqual(run(root), "first other")
  })

  it("several at once end with one whole bundle", async () => {
    const root = sourceTree()
    const script = `await (await import(${JSON.stringify(join(repository, "bin/launcher/bundle.mjs"))})).ensureBundle(${JSON.stringify(root)})`
    const codes = await Promise.all(
      Array.from({ length: 4 }, () => {
        const child = spawn(process.execPath, ["--input-type=module", "-e", script], { stdio: "inherit" })
        return new Promise((resolve) => child.once("exit", resolve))
      })
    )
    assert.deepStrictEqual(codes, [0, 0, 0, 0])
    assert.strictEqual(run(root), "first lazy")
    const builtAtMs = statSync(bundleFile(root)).mtimeMs
    await ensureBundle(root)
    assert.strictEqual(statSync(bundleFile(root)).mtimeMs, builtAtMs)
  })
})
