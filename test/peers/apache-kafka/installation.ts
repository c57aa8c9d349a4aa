/**
 * Downloads Apache Kafka's jars and compiles our small Java programs, once, into the peer cache.
 *
 * Invariant: a cache folder is either complete or absent, because it is built under a temporary name and then renamed.
 * Its name includes a hash of its inputs, so a changed pom.xml or program never uses stale jars or classes. This module
 * must not install Java or Maven. It only reports that they are missing.
 */
import { createHash } from "node:crypto"
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs"
import { homedir } from "node:os"
import { basename, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import { type Finished, isInstalled, run } from "../child-process.ts"

/** A Java program of this folder that runs from its single source file. */
export type JavaProgram =
  | "AssignConsumerPerf"
  | "NumberedProducer"
  | "SchemaStore"
  | "SecuredClient"
  | "ShareLoad"
  | "StreamsApp"
  | "ToolShell"
  | "TransactionLoad"

const kit = dirname(fileURLToPath(import.meta.url))
const dependencyPlugin = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
const installDeadlineMs = 300_000
const javaMajorMin = 25

/** Returns the folder for peers' downloads: MERIDIAN_PEER_CACHE, or ~/.cache/meridian-peers. */
export function peerCache(): string {
  const folder = process.env["MERIDIAN_PEER_CACHE"] ?? join(homedir(), ".cache", "meridian-peers")
  mkdirSync(folder, { recursive: true })
  return folder
}

/** Returns the reason why Apache Kafka cannot run on this machine, or undefined if it can. */
export async function kafkaMissing(): Promise<string | undefined> {
  return await javaMissing("javac")
}

/** Returns the reason why Maven artifacts cannot be fetched and run (`java`) or compiled against (`javac`), if any. */
export async function javaMissing(tool: "java" | "javac"): Promise<string | undefined> {
  const kind = tool === "java" ? "Java" : "JDK"
  if (!isInstalled(tool, ["-version"])) return `Java is missing: install a ${kind} of version ${javaMajorMin} or newer`
  const { stdout, stderr } = await run(tool, ["-version"], { deadlineMs: 30_000 })
  const major = Number(/(?:javac|version) "?(\d+)/.exec(`${stdout.toString()}${stderr}`)?.[1] ?? 0)
  if (major < javaMajorMin) return `Java ${major} is too old: install a ${kind} of version ${javaMajorMin} or newer`
  if (!isInstalled("mvn", ["-v"])) return "Maven is missing: install Maven 3.10 or newer"
  return undefined
}

/** Downloads the run-time class path of a pom into `target`. `flags` are further arguments of Maven. */
export async function copyDependencies(pom: string, target: string, ...flags: readonly string[]): Promise<void> {
  await download("copy-dependencies", target, ["-f", pom, "-DincludeScope=runtime", ...flags])
}

/** Downloads one file, such as "GROUP:ARTIFACT:VERSION:TYPE:CLASSIFIER", into `target`. */
export async function copyArtifact(artifact: string, target: string): Promise<void> {
  await download("copy", target, [`-Dartifact=${artifact}`])
}

async function download(goal: string, target: string, flags: readonly string[]): Promise<void> {
  const args = ["-q", "-B", `${dependencyPlugin}:${goal}`, `-DoutputDirectory=${target}`, ...flags]
  await run("mvn", args, { cwd: target, deadlineMs: installDeadlineMs })
}

/** Returns the folder of the jars, and downloads them from Maven Central if they are not cached. */
export async function installKafka(jars: "kafka" | "streams" = "kafka"): Promise<string> {
  const pom = join(kit, "pom.xml")
  const profile = jars === "streams" ? ["-Pstreams"] : []
  return await cached(`${jars}-${hash([pom])}`, (target) => copyDependencies(pom, target, ...profile))
}

/** Compiles one of our programs if it is not cached, and returns its class path. */
export async function installProgram(program: JavaProgram): Promise<string> {
  return await compileWithKafka(join(kit, `${program}.java`), program === "StreamsApp" ? "streams" : "kafka")
}

/** Compiles a source file against Kafka's jars if it is not cached, and returns its class path. */
export async function compileWithKafka(source: string, kind: "kafka" | "streams"): Promise<string> {
  const jars = await installKafka(kind)
  const classes = await cached(
    `${basename(source, ".java")}-${hash([source, join(kit, "pom.xml")])}`,
    async (target) => {
      await run("javac", ["-cp", `${jars}/*`, "-d", target, source], { deadlineMs: installDeadlineMs })
    }
  )
  return `${classes}:${jars}/*`
}

/** Installs the jars that a pom lists, and compiles a program against them. Returns the program's class path. */
export async function installWithPom(name: string, pom: string, source: string): Promise<string> {
  const jars = await cached(`${name}-${hash([pom])}`, (target) => copyDependencies(pom, target))
  const classes = await cached(`${basename(source, ".java")}-${hash([pom, source])}`, async (target) => {
    await run("javac", ["-cp", `${jars}/*`, "-d", target, source], { deadlineMs: installDeadlineMs })
  })
  return `${classes}:${jars}/*`
}

/** The JVM's JIT mode. `quick` halves the startup time, and suits tests. `fast` is for measurements. */
export type Compiled = "quick" | "fast"

/** Returns the JVM's arguments, without the main class. `heapMiB` limits the heap. */
export function javaArguments(classPath: string, heapMiB: number, compiled: Compiled = "quick"): string[] {
  const log = `-Dlog4j2.configurationFile=file:${join(kit, "log4j2.xml")}`
  // A JVM that runs out of heap must exit. If it stayed up without serving, the other side would appear to hang.
  const quick = compiled === "quick" ? ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"] : []
  return [`-Xmx${heapMiB}m`, ...quick, "-XX:+ExitOnOutOfMemoryError", log, "-cp", classPath]
}

/** The version that pom.xml names. */
export function kafkaVersion(): string {
  return /<kafka.version>([^<]*)</.exec(readFileSync(join(kit, "pom.xml"), "utf8"))?.[1] ?? ""
}

/** Unpacks one of Kafka's own jars. For example, `kafka-clients` contains the message schemas. */
export async function unpackKafkaJar(artifact: string, target: string): Promise<void> {
  const jars = await installKafka()
  const jar = join(jars, `${artifact}-${kafkaVersion()}.jar`)
  if (!existsSync(jar)) throw new Error(`the jars of Apache Kafka hold no ${basename(jar)}: check apache-kafka/pom.xml`)
  mkdirSync(target, { recursive: true })
  await run("jar", ["xf", jar], { deadlineMs: 120_000, cwd: target })
}

export async function runJava(
  classPath: string,
  main: string,
  args: readonly string[],
  options: {
    readonly deadlineMs: number
    readonly input?: Buffer | string
    readonly heapMiB?: number
    readonly compiled?: Compiled
  }
): Promise<Finished> {
  const java = javaArguments(classPath, options.heapMiB ?? 512, options.compiled)
  return await run("java", [...java, main, ...args], options)
}

/** Returns a short digest of the files' contents, for the name of a folder in the cache. */
export function hash(files: readonly string[]): string {
  const digest = createHash("sha256")
  for (const file of files) digest.update(readFileSync(file))
  return digest.digest("hex").slice(0, 12)
}

/** Returns the cache folder with this name. If the folder is missing, `make` builds it, and it appears atomically. */
export async function cached(name: string, make: (target: string) => Promise<void>): Promise<string> {
  const folder = join(peerCache(), name)
  if (existsSync(folder)) return folder
  const aside = mkdtempSync(`${folder}.`)
  try {
    await make(aside)
    renameSync(aside, folder)
  } catch (error) {
    rmSync(aside, { recursive: true, force: true })
    // Another process may have created the same folder in the meantime, and that one is equivalent.
    if (!existsSync(folder)) throw error
  }
  return folder
}
