/** Installs programs from conda-forge into the peer cache, such as Terraform, its providers and Helm. */
import { createHash } from "node:crypto"
import { join } from "node:path"
import { cached } from "./apache-kafka/installation.ts"
import { isInstalled, run } from "./child-process.ts"

const installDeadlineMs = 600_000

export function micromambaMissing(): string | undefined {
  return isInstalled("micromamba") ? undefined : "micromamba is missing: install it from https://mamba.readthedocs.io"
}

/**
 * Installs packages, and returns the folder whose `bin` has their programs. `packages` uses micromamba's syntax, such
 * as "terraform=1.15.5". The folder is moved after the installation, so the programs must be relocatable.
 */
export async function installCondaPackages(name: string, packages: readonly string[]): Promise<string> {
  const digest = createHash("sha256").update(packages.join("\n")).digest("hex").slice(0, 12)
  const folder = await cached(`${name}-${digest}`, async (target) => {
    const args = ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]
    await run("micromamba", [...args, "--prefix", join(target, "env"), ...packages], { deadlineMs: installDeadlineMs })
  })
  return join(folder, "env")
}
