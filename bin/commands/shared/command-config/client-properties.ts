/**
 * Parses the properties file of a Kafka client, as the Java client or librdkafka reads it [pure].
 *
 * Values may be secrets, so an error names the property and never quotes its value.
 */
import { parseLines } from "dot-properties"

/** An error in the properties file. The message names the property and the fix. */
export class PropertyProblem extends Error {}

export interface Property {
  /** The name as it is written in the file. */
  readonly name: string
  readonly value: string
}

/**
 * Matches the lines of properties that only librdkafka has. librdkafka's format has no escapes, so a backslash in these
 * lines is literal.
 */
const LIBRDKAFKA_LINE =
  /^[ \t]*(sasl\.(username|password|oauthbearer\.client\.(id|secret))|ssl\.(ca|certificate|key)\.location)[ \t]*=.*$/gm
const NAME = /^[\w.-]+$/

export class ClientProperties {
  readonly #values = new Map<string, string>()
  readonly #text: string
  readonly #environment: NodeJS.ProcessEnv

  constructor(text: string, environment: NodeJS.ProcessEnv) {
    this.#text = text
    this.#environment = environment
    const escaped = text.replace(LIBRDKAFKA_LINE, (line) => line.replaceAll("\\", "\\\\"))
    for (const line of parseLines(escaped)) {
      if (typeof line !== "string") this.#values.set(line[0]!.trim(), line[1]!.trim())
    }
    const names = [...this.#values.keys()]
    if (names.length > 0 && !names.some((name) => NAME.test(name) && name.includes("."))) {
      throw new PropertyProblem(
        "the file contains no Kafka client property: write lines such as security.protocol=SASL_SSL"
      )
    }
  }

  get names(): ReadonlyArray<string> {
    return [...this.#values.keys()]
  }

  /** Returns whether the property is present with an empty value, which disables some features. */
  isBlank(name: string): boolean {
    return this.#values.get(name) === ""
  }

  /** Returns the first of these synonyms that has a value. */
  find(...names: ReadonlyArray<string>): Property | undefined {
    const name = names.find((each) => (this.#values.get(each) ?? "") !== "")
    return name === undefined ? undefined : { name, value: this.#resolved(name) }
  }

  value(...names: ReadonlyArray<string>): string | undefined {
    return this.find(...names)?.value
  }

  /**
   * Calls `open` with a password that both clients have: first as Java reads it, and if that throws, as librdkafka does.
   * A missing password is empty.
   */
  withPassword<A>(names: ReadonlyArray<string>, open: (password: string) => A): A {
    const { name, value = "" } = this.find(...names) ?? {}
    try {
      return open(value)
    } catch (error) {
      const literal = [...this.#text.matchAll(/^(.*?)=(.*\\.*)$/gm)].findLast((line) => line[1]!.trim() === name)
      if (literal === undefined) throw error
      return open(literal[2]!.trim())
    }
  }

  /** Returns the property's value, which must be one of `words`, ignoring case. */
  word<const Word extends string>(words: ReadonlyArray<Word>, ...names: ReadonlyArray<string>): Word | undefined {
    const found = this.find(...names)
    if (found === undefined) return undefined
    const word = words.find((each) => each.toUpperCase() === found.value.toUpperCase())
    if (word !== undefined) return word
    throw new PropertyProblem(`${found.name}: must be one of ${words.join(", ")}, without quotes or a comment`)
  }

  /** As in Kafka, `${provider:…}` is a reference only if `config.providers` lists that provider. */
  #resolved(name: string): string {
    const providers = (this.#values.get("config.providers") ?? "").split(",").map((each) => each.trim())
    return this.#values.get(name)!.replace(/\$\{([^:}]+):([^}]*)\}/g, (whole, provider: string, key: string) => {
      if (!providers.includes(provider)) return whole
      if (this.#values.get(`config.providers.${provider}.class`)?.endsWith(".EnvVarConfigProvider") !== true) {
        throw new PropertyProblem(
          `${name}: EnvVarConfigProvider is the only supported config provider: use it, or write the value directly`
        )
      }
      const value = this.#environment[key]
      if (value === undefined) throw new PropertyProblem(`${name}: the environment variable ${key} is not set`)
      return value
    })
  }
}
