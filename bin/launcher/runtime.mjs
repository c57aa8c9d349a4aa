/**
 * Finds the Node that runs Meridian. It prefers the binary that npm installed as an optional dependency. Without one, it
 * uses the binary that runs this file, if that version is supported (node-versions.mjs).
 */
import { existsSync } from "node:fs"
import { createRequire } from "node:module"
import { NODE_PACKAGES, SUPPORTED_TEXT, isSupported, isTooOld } from "./node-versions.mjs"
import { SetupFailed } from "./setup-failed.mjs"

const ALLOW_UNTESTED = "MERIDIAN_ALLOW_UNTESTED_NODE"

/** Returns the path of the Node binary. */
export const findRuntime = (host = inspectHost()) => {
  const { platform, version, env } = host
  const name = NODE_PACKAGES[platform]
  const packaged = name === undefined ? undefined : host.findPackaged(name)
  if (packaged !== undefined) return packaged
  if (isSupported(version) || (env[ALLOW_UNTESTED] === "1" && !isTooOld(version))) return process.execPath
  const fix =
    name === undefined
      ? `There is no packaged Node for ${platform}, so install one of those versions.`
      : `Install one of those versions, or repeat the npm installation with --include=optional to get ${name}.`
  const override = isTooOld(version) ? "" : ` To use this untested version anyway, set ${ALLOW_UNTESTED}=1.`
  throw new SetupFailed(`needs Node ${SUPPORTED_TEXT}, and this is ${version}. ${fix}${override}`, 2)
}

const inspectHost = () => ({
  platform: `${isMusl() ? "musl" : process.platform}-${process.arch}`,
  version: process.versions.node,
  env: process.env,
  findPackaged
})

/** npm may install the dependency either beside this package or inside it. */
const findPackaged = (name) => {
  try {
    return createRequire(import.meta.url).resolve(`${name}/bin/node`)
  } catch {
    return undefined
  }
}

/** The packaged binaries are linked against glibc, and do not start on musl systems such as Alpine. */
const isMusl = () => process.platform === "linux" && existsSync(`/lib/ld-musl-${muslName()}.so.1`) && !existsGlibc()
const muslName = () => (process.arch === "arm64" ? "aarch64" : "x86_64")
const existsGlibc = () => ["/lib64/ld-linux-x86-64.so.2", "/lib/ld-linux-aarch64.so.1"].some((path) => existsSync(path))
