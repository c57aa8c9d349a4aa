/**
 * Stand-ins for the images of the Compose files. Each is a root directory that uses this machine's /usr.
 *
 * | image      | stand-in |
 * |------------|----------|
 * | Meridian   | the files that its Dockerfile's last step writes, and this Node |
 * | SeaweedFS  | the same version from conda-forge, without the image's entry point |
 * | PostgreSQL | this machine's server, with a script in place of the image's entry point |
 * | database   | its Dockerfile's steps without apt, with this machine's PostgreSQL and etcd |
 */
import { strict as assert } from "node:assert"
import { chmodSync, chownSync, cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { repository } from "../../support/repository.ts"
import { run } from "../child-process.ts"
import { installCondaPackages } from "../conda-programs.ts"
import { installPatroni } from "../postgres/patroni.ts"
import { postgresBinaries, postgresVersion } from "../postgres/postgres.ts"
import { type Service } from "./compose-file.ts"

const SEAWEEDFS_VERSION = "4.18"
const MERIDIAN_USER = 65_532
const deadlineMs = 600_000

export interface Image {
  readonly entrypoint: readonly string[]
  readonly command?: readonly string[]
  readonly healthcheck?: readonly string[]
  readonly user?: number
  readonly workingDir?: string
  /** Files and folders of this machine, by their paths in the container. */
  readonly mounts?: Readonly<Record<string, string>>
  /** Shell commands that complete the image. */
  readonly steps?: readonly string[]
}

export interface Programs {
  readonly meridian: string
  readonly seaweedfs: string
  readonly patroni: string
  readonly python: string
}

/** This needs the package registries, so it runs before the test enters its own network. */
export async function installPrograms(dir: string): Promise<Programs> {
  const meridian = join(dir, "meridian-image")
  await run(process.execPath, [join(repository, "terraform/image/program-files.mjs"), meridian], { deadlineMs })
  const { packages } = await installPatroni()
  chmodSync(packages, 0o755)
  const python = await run("python3", ["-c", "import sys; print(sys.base_prefix)"], { deadlineMs })
  const seaweedfs = await installCondaPackages("seaweedfs", [`seaweedfs=${SEAWEEDFS_VERSION}`])
  return { meridian, seaweedfs, patroni: packages, python: python.stdout.toString().trim() }
}

export function writeInto(root: string, path: string, text: string, mode = 0o755): void {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text, { mode })
}

/** Fills the empty directory `root` for a service. */
export function unpackImage({ image, build }: Service, root: string, programs: Programs): Image {
  for (const folder of ["etc", "local/bin", "local/sbin", "tmp", "var/log", "var/lib"])
    mkdirSync(join(root, folder), { recursive: true })
  chmodSync(join(root, "tmp"), 0o1777)
  for (const name of ["bin", "sbin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name))
  for (const name of ["ld.so.cache", "alternatives", "login.defs"])
    cpSync(join("/etc", name), join(root, "etc", name), { recursive: true, verbatimSymlinks: true })
  writeInto(root, "etc/passwd", "root:x:0:0::/root:/bin/sh\n", 0o644)
  writeInto(root, "etc/group", "root:x:0:\n", 0o644)
  if (image?.includes("/seaweedfs:")) {
    assert(image.endsWith(`:${SEAWEEDFS_VERSION}`), `the test has no ${image}`)
    return {
      entrypoint: ["weed"],
      workingDir: "/data",
      mounts: { "/usr/local/bin/weed": join(programs.seaweedfs, "bin/weed") }
    }
  }
  if (image?.includes("/postgres:")) return unpackPostgres(root)
  if (build?.dockerfile === "Dockerfile") return unpackDatabase(build.context, root, programs)
  assert.match(image ?? build!.dockerfile, /meridian:|^terraform\/image\/Dockerfile$/)
  mkdirSync(join(root, "var/lib/meridian"))
  chownSync(join(root, "var/lib/meridian"), MERIDIAN_USER, MERIDIAN_USER)
  return {
    entrypoint: ["/usr/local/bin/meridian"],
    healthcheck: ["CMD", "/usr/local/bin/meridian", "health"],
    user: MERIDIAN_USER,
    workingDir: "/var/lib/meridian",
    mounts: {
      "/usr/local/bin/node": process.execPath,
      "/usr/local/bin/meridian": join(programs.meridian, "usr/local/bin/meridian"),
      "/opt/meridian": join(programs.meridian, "opt/meridian"),
      "/opt/node_modules": join(repository, "node_modules")
    }
  }
}

function unpackPostgres(root: string): Image {
  const script = `set -e; export PATH=${postgresBinaries()}:$PATH PGDATA=/var/lib/postgresql/data
    if [ ! -d $PGDATA ]; then
      echo "$POSTGRES_PASSWORD" > /tmp/password
      initdb --no-sync --username="$POSTGRES_USER" --pwfile=/tmp/password
      echo "host all all all scram-sha-256" >> $PGDATA/pg_hba.conf
      echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
    fi
    exec postgres -k /tmp -h '*'`
  symlinkSync(join(postgresBinaries()!, "pg_isready"), join(root, "local/bin/pg_isready"))
  return {
    entrypoint: ["sh", "-c", script],
    user: 999,
    steps: ["useradd --uid 999 postgres", "install -d -o postgres /var/lib/postgresql"]
  }
}

function unpackDatabase(context: string, root: string, { patroni, python }: Programs): Image {
  for (const name of ["apt-get", "python3"])
    cpSync(join(import.meta.dirname, "../postgres/machine/bin", name), join(root, "local/bin", name))
  writeFileSync(join(context, "postgres-version.txt"), postgresVersion())
  const dockerfile = readFileSync(join(context, "Dockerfile"), "utf8").replaceAll("\\\n", "")
  const argumentOf = (name: string): string => new RegExp(`^${name} (.*)`, "m").exec(dockerfile)![1]!
  const steps = Array.from(dockerfile.matchAll(/^(COPY|RUN) (.*)/gm), ([, name, rest]) =>
    name === "RUN" ? rest! : `(cd /context && mkdir -p ${rest!.split(" ").at(-1)} && cp -r ${rest})`
  )
  return {
    entrypoint: [],
    command: JSON.parse(argumentOf("CMD")),
    workingDir: argumentOf("WORKDIR"),
    mounts: { "/context": context, "/opt/python": python, "/opt/packages": patroni },
    steps
  }
}
