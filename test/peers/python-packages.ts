/**
 * Installs PyPI packages into the peer cache. The cache key includes the version of the Python, because a
 * wheel may work with only one version.
 */
import { createHash } from "node:crypto"
import { cached } from "./apache-kafka/installation.ts"
import { isInstalled, run } from "./child-process.ts"

const installDeadlineMs = 180_000

export function pipMissing(): string | undefined {
  if (isInstalled("python3", ["-m", "pip", "--version"])) return undefined
  return "pip is missing for the python3 of the PATH: install Python 3.15 with pip"
}

/**
 * Returns the folder to put on PYTHONPATH. `requirements` uses pip's syntax, such as "aiokafka==0.15.0". The packages in
 * `wheels` are only downloaded, into the subfolder of that name.
 */
export async function installPythonPackages(
  name: string,
  requirements: readonly string[],
  python = "python3",
  wheels: readonly string[] = []
): Promise<string> {
  const { stdout } = await run(python, ["-V"], { deadlineMs: 30_000 })
  const digest = createHash("sha256")
    .update([...requirements, ...wheels].join("\n"))
    .update(stdout)
    .digest("hex")
    .slice(0, 12)
  return await cached(`${name}-${digest}`, async (target) => {
    const args = ["-m", "pip", "install", "-q", "--disable-pip-version-check", "--root-user-action=ignore"]
    await run(python, [...args, "--target", target, ...requirements], { deadlineMs: installDeadlineMs })
    const download = ["-m", "pip", "download", "-q", "--no-deps", "--dest", `${target}/wheels`]
    for (const wheel of wheels) await run(python, [...download, wheel], { deadlineMs: installDeadlineMs })
  })
}
