/**
 * Goal: the lint enforces the import rules that docs/internals/architecture.md states, and keeps all simulated code
 * deterministic. The program starts, and shows the status, without the agent's code.
 * Method: the real linter and its real configuration, on probe files at the product's paths in a temporary directory.
 */
import { spawnSync } from "node:child_process"
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { dirname, join, relative } from "node:path"
import { assert, describe, it } from "vitest"
import { repository } from "../../support/repository.ts"

const read = (path: string): string => readFileSync(join(repository, path), "utf8")

/** Lints the probes, which are lines of code by path. Returns `path:line` for each line that a `no-restricted-…` rule rejects. */
const rejectedLines = (probes: ReadonlyMap<string, ReadonlyArray<string>>): ReadonlySet<string> => {
  const cwd = mkdtempSync(join(tmpdir(), "meridian-lint-"))
  try {
    copyFileSync(join(repository, ".oxlintrc.json"), join(cwd, ".oxlintrc.json"))
    for (const [path, lines] of probes) {
      mkdirSync(dirname(join(cwd, path)), { recursive: true })
      writeFileSync(join(cwd, path), lines.join("\n"))
    }
    const oxlint = [join(repository, "node_modules/oxlint/bin/oxlint"), "--format=unix"]
    const { stdout } = spawnSync(process.execPath, oxlint, { cwd, encoding: "utf8", maxBuffer: 2 ** 26 })
    return new Set(Array.from(stdout.matchAll(/^([^:\n]+:\d+):.*no-restricted-/gm), ([, place]) => place!))
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

const isInside = (path: string, folder: string): boolean => `${path}/`.startsWith(`${folder}/`)

describe("the tables of Parts", () => {
  const codeIn = (cell: string) => Array.from(cell.matchAll(/`([^`]+)`/g), ([, name]) => name!)
  const section = read("docs/internals/architecture.md").split("\n## Parts\n")[1]!.split("\n## ")[0]!
  const layers = Array.from(section.matchAll(/^\| (\d) \| ([^|]+) \|/gm)).flatMap(([, layer, names]) =>
    codeIn(names!).map((folder) => ({ folder, layer: Number(layer) }))
  )
  const upTo = (highest: number) => layers.flatMap(({ folder, layer }) => (layer <= highest ? folder : []))
  const topLevelRows = Array.from(section.matchAll(/^\| `(\w+)` \| [^|]+ \| ([^|]+) \|$/gm))
  /** For each folder, the folders that it may import. */
  const allowed = new Map([
    ...layers.map(({ folder, layer }) => [folder, upTo(layer)] as const),
    ...topLevelRows.flatMap(([, folder, last]) => (folder === "core" ? [] : [[folder!, codeIn(last!)] as const]))
  ])
  const folders = [...allowed.keys()]

  it("lists every folder of the product", () => {
    /** A folder without files is represented by its subfolders. */
    const partsOf = (folder: string): Array<string> => {
      const entries = readdirSync(join(repository, folder), { withFileTypes: true }).filter(
        ({ name }) => name !== "README.md"
      )
      return entries.every((entry) => entry.isDirectory())
        ? entries.flatMap(({ name }) => partsOf(`${folder}/${name}`))
        : [folder]
    }
    const others: Array<string> = JSON.parse(read("tsconfig.json")).include.filter((name: string) => name !== "core")
    assert.sameMembers(folders, [...partsOf("core"), ...others])
  })

  it("lets a top-level folder import only those above it, so that they form no cycle", () => {
    const topLevel = [...new Set(folders.map((folder) => folder.split("/")[0]!))]
    const rank = (folder: string) => topLevel.findIndex((top) => isInside(folder, top))
    for (const [folder, targets] of allowed) {
      for (const target of targets) assert.isAtMost(rank(target), rank(folder), `${folder} imports ${target}`)
    }
  })

  it("allows exactly the imports that the lint allows, by alias and by relative path", () => {
    const importsOf = (folder: string) =>
      [...folders, "test"]
        .filter((target) => target !== folder)
        .flatMap((target) => [`#${target}`, relative(folder, target)].map((path) => ({ target, path })))
    const probeOf = (folder: string) => importsOf(folder).map(({ path }, n) => `import { x${n} } from "${path}/a/b.ts"`)
    const rejected = rejectedLines(new Map(folders.map((folder) => [`${folder}/probe.ts`, probeOf(folder)])))
    const differences = folders.flatMap((folder) =>
      importsOf(folder).flatMap(({ target, path }, index) => {
        const isAllowed = allowed.get(folder)!.some((each) => isInside(target, each))
        const isRejected = rejected.has(`${folder}/probe.ts:${index + 1}`)
        return isAllowed === isRejected ? [`${folder} imports ${path}: ${isAllowed ? "rejected" : "accepted"}`] : []
      })
    )
    assert.deepStrictEqual(differences, [])
  })
})

/** Returns the product's files that `entry` reaches. `importsOf` selects the paths to follow from a file. */
const reachedFrom = (entry: string, importsOf: (file: string) => ReadonlyArray<string>): Array<string> => {
  // The loop also visits the files that it adds.
  const reached = new Set([entry])
  for (const file of reached) {
    const { resolve } = createRequire(join(repository, file))
    for (const path of importsOf(file)) reached.add(relative(repository, resolve(path)))
  }
  return [...reached].filter((file) => !isInside(file, "test"))
}

const importsIn = (text: string) =>
  Array.from(
    text.matchAll(/^(?:import|export) (?:([^"=]*) from )?"([#.][^"]+)"|\bimport\("([#.][^"]+)"\)/gm),
    ([, names = "", path, lazyPath]) => ({ names, path: (path ?? lazyPath)!, isLazy: path === undefined })
  )

/** Returns the files that Node loads with `entry`. It loads a file for `import { type X }`, but not for `import type { X }`. */
const loadedWith = (entry: string): Array<string> =>
  reachedFrom(entry, (file) => [
    ...importsIn(read(file)).flatMap(({ names, path, isLazy }) => (isLazy || names.startsWith("type ") ? [] : path)),
    // An import that is awaited outside any function is not lazy.
    ...Array.from(read(file).matchAll(/^\w[^>\n]*await import\("([#.][^"]+)"\)/gm), ([, path]) => path!)
  ])

it("loads no code of the agent before the program has chosen a command", () => {
  const loaded = loadedWith("bin/meridian.ts")
  assert.include(loaded, "bin/commands/topic/flags.ts")
  assert.isEmpty(loaded.filter((file) => /^(bin\/agent|core\/agent|replication|reports)\//.test(file)))
})

it("loads the views for `meridian status`, but neither their collectors nor the agent", () => {
  const loaded = loadedWith("bin/commands/status/status.ts")
  assert.include(loaded, "reports/status/sections/topics/view.ts")
  const ofAgent = /^(bin\/agent|core\/agent\/handlers|core\/log\/state)\/|\/collect\.ts$/
  assert.isEmpty(loaded.filter((file) => ofAgent.test(file)))
})

/**
 * Returns the imports whose code an agent can call through `file`. An import of types alone calls nothing. From the
 * definition of a command, an agent calls only the handlers, because the rest needs the parser of the command line.
 */
const calledImportsOf = (file: string): ReadonlyArray<string> => {
  const text = /^bin\/commands\/[^/]+\/flags\.ts$/.test(file) ? (read(file).split("handledBy(")[1] ?? "") : read(file)
  return importsIn(text).flatMap(({ names, path }) => (/^type |^\{(\s*type [^,}]+,?)+\s*\}$/.test(names) ? [] : path))
}

it("bans the real clock, timers and randomness from every file of the product that the simulation imports", () => {
  const product = reachedFrom("test/simulation/run.ts", calledImportsOf)
  assert.includeMembers(product, [
    "bin/agent/composition.ts",
    "bin/commands/topic/handlers.ts",
    "core/log/sequencer/decide.ts"
  ])

  const banned = ["Date.now()", "performance.now()", "setTimeout(f)", "Math.random()", "fetch(url)", "process.env"]
  const rejected = rejectedLines(new Map(product.map((file) => [file, banned])))
  const unprotected = product.filter((file) => banned.some((_, index) => !rejected.has(`${file}:${index + 1}`)))
  assert.deepStrictEqual(unprotected, [], "add these files to the simulated files in .oxlintrc.json")
})
