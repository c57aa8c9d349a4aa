/**
 * Tracks the regular expressions that members subscribe to and the topics that they match, for all groups of a shard
 * [pure].
 *
 * The syntax is RE2, as in Kafka (RE2/J), so a match takes time linear in the lengths of the name and the pattern. Even
 * so, names are matched only a few at a time (`groupLimits.groupPatternStepCost`), so that no pattern blocks the agent.
 * A pattern is "unresolved" until it has been tried on all topic names, and the groups that use it get no new
 * assignment until then. After that, only the names of new topics are tried.
 */
import { RE2JS, RE2JSException } from "re2js"
import { groupLimits } from "#core/groups/rules/limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type GroupTopic, type GroupTopics } from "./consumer-types.ts"

/** A list of names to match. All patterns share these lists. */
type Names = ReadonlyArray<Pick<GroupTopic, "name">>

class TopicPattern {
  private readonly regex: RE2JS
  /** The matching topic names, which are complete once `isResolved` is true. Some may since have been deleted. */
  readonly topics = new Set<string>()
  /** The names that have not been tried yet. The first list continues at index `next`. No list is empty. */
  private readonly toTry: Array<Names> = []
  private next = 0
  /** The number of members that subscribe to the pattern. */
  users = 0

  constructor(regex: RE2JS, names: Names) {
    this.regex = regex
    this.add(names)
  }

  get isResolved(): boolean {
    return this.toTry.length === 0
  }

  add(names: Names): void {
    if (names.length > 0) this.toTry.push(names)
  }

  /** Matches the next few topic names. Returns the fraction of `groupPatternStepCost` that this used. */
  resolve(): number {
    const size = this.regex.programSize()
    const countMax = Math.max(1, Math.floor(groupLimits.groupPatternStepCost / size))
    let count = 0
    for (; count < countMax && !this.isResolved; count += 1) {
      const names = this.toTry[0]!
      const { name } = names[this.next]!
      if (this.regex.matches(name)) this.topics.add(name)
      this.next += 1
      if (this.next < names.length) continue
      this.toTry.shift()
      this.next = 0
    }
    return (count * size) / groupLimits.groupPatternStepCost
  }

  /** Removes the names of deleted topics once the pattern holds more names than there are topics. */
  prune(topics: GroupTopics, topicCount: number): void {
    // After many topic changes, it is cheaper to match all existing topics again than to process the queued lists.
    if (this.toTry.length > topicCount) {
      this.toTry.length = this.next = 0
      this.add(topics.topics())
    }
    if (this.topics.size <= topicCount) return
    for (const name of this.topics) if (topics.topicByName(name) === undefined) this.topics.delete(name)
  }
}

export class TopicPatterns {
  private readonly topics: GroupTopics
  private readonly bySource = new Map<string, TopicPattern>()
  /** The most recently compiled pattern. It is cached because `acquire` usually follows `problemOf`. */
  private compiled: { readonly source: string; readonly regex: OrProblem<RE2JS> } | undefined

  /** Matching must pause until this time, so that it uses at most half of the CPU time. */
  private paidAtMs = -Infinity

  constructor(topics: GroupTopics) {
    this.topics = topics
  }

  /**
   * Continues to match the first unresolved pattern, unless matching is paused. Returns when to call again, or Infinity
   * if all patterns are resolved.
   */
  resolve(sources: Iterable<string>, nowMs: number): number {
    for (const source of sources) {
      const pattern = this.bySource.get(source)!
      if (pattern.isResolved) continue
      const nextMs = this.paidAtMs - groupLimits.groupPatternRestMs
      if (nowMs <= nextMs) return nextMs + 1
      this.paidAtMs = Math.max(this.paidAtMs, nowMs) + groupLimits.groupPatternRestMs * pattern.resolve()
      if (!pattern.isResolved) return Math.max(nowMs, this.paidAtMs - groupLimits.groupPatternRestMs) + 1
    }
    return Infinity
  }

  get size(): number {
    return this.bySource.size
  }

  /** Returns undefined if no member subscribes to the pattern. */
  get(source: string): TopicPattern | undefined {
    return this.bySource.get(source)
  }

  /** Returns why the pattern is invalid, or undefined if it is valid. */
  problemOf(source: string): string | undefined {
    if (this.bySource.has(source)) return undefined
    const problem = sizeProblem(source)
    if (problem !== undefined) return problem
    const regex = this.compile(source)
    return typeof regex === "string" ? regex : undefined
  }

  hasSpaceFor(source: string): boolean {
    return this.bySource.has(source) || this.bySource.size < groupLimits.groupPatternsMax
  }

  /**
   * Adds a subscriber. If an agent of a newer version accepted the pattern and this agent cannot compile it, the
   * pattern matches nothing.
   */
  acquire(source: string): void {
    if (source === "") return
    const pattern = this.bySource.getOrInsertComputed(source, () => {
      const regex = this.compile(source)
      return typeof regex === "string" ? new TopicPattern(NOTHING, []) : new TopicPattern(regex, this.topics.topics())
    })
    pattern.users += 1
  }

  /** Removes a subscriber. */
  release(source: string): void {
    const pattern = this.bySource.get(source)
    if (pattern === undefined) return
    pattern.users -= 1
    if (pattern.users === 0) this.bySource.delete(source)
  }

  /** Call this when topics are created or deleted. `added` has the names of the new topics. */
  topicsChanged(added: ReadonlyArray<string>): void {
    if (this.bySource.size === 0) return
    const topicCount = this.topics.topics().length
    const names = added.map((name) => ({ name }))
    for (const pattern of this.bySource.values()) {
      pattern.add(names)
      pattern.prune(this.topics, topicCount)
    }
  }

  /** Returns the compiled pattern, or an error message. */
  private compile(source: string): OrProblem<RE2JS> {
    if (this.compiled?.source !== source) this.compiled = { source, regex: compile(source) }
    return this.compiled.regex
  }
}

const NOTHING = RE2JS.compile("[^\\x00-\\x{10FFFF}]")

/** Compiles a client's pattern for use outside groups. Returns an error message if it is invalid or too large. */
export const compilePattern = (source: string): OrProblem<RE2JS> => sizeProblem(source) ?? compile(source)

const sizeProblem = (source: string): string | undefined => {
  if (source.length > groupLimits.groupPatternLengthMax) {
    return `it has ${source.length} characters, ${groupLimits.groupPatternLengthMax} are allowed`
  }
  // With a much larger pattern, matching a single name could block the agent for seconds.
  const size = patternSize(source)
  return size > groupLimits.groupPatternLengthMax
    ? `with its repeats written out it has ${size} characters, ${groupLimits.groupPatternLengthMax} are allowed`
    : undefined
}

const compile = (source: string): OrProblem<RE2JS> => {
  try {
    return RE2JS.compile(source)
  } catch (error) {
    if (error instanceof RE2JSException) return error.message
    throw error
  }
}

/**
 * Matches one character within a character class. A range may end with any character, even a `[` that looks like the
 * start of `[:alpha:]`.
 */
const CHARACTER = String.raw`(?:\\[^]?|[^\]\\])`
const IN_CLASS = String.raw`\[:\^?\w*:\]|\\[dswDSW]|\\[pP](?:\{[^}]*\}?|[^]?)|${CHARACTER}(?:-${CHARACTER})?`

/**
 * Matches a literal between \Q and \E, an escape, a class, a repeat, or a single character. An unterminated class is
 * invalid and consumes the rest of the input, so that the input is not scanned again from each `[` inside the class.
 */
const TOKEN = new RegExp(
  String.raw`\\Q[^]*?(?:\\E|$)|\\[^]|\[\^?\]?(?:${IN_CLASS})*(?:\]|$)|\{(\d+)(?:,(\d*))?\}|[^]`,
  "g"
)

/**
 * Computes the length of a regular expression with its repeats expanded: `a{1000}` counts as a thousand
 * characters. The memory and time to compile and match an expression grow with this length, so the length is checked
 * before the expression is compiled.
 *
 * For a valid expression, the result is never too low.
 */
export const patternSize = (source: string): number => {
  /** The sizes of the open groups, outermost first. */
  const sizes = [0]
  /** The size of the element that a following repeat applies to. */
  let last = 0
  for (const [token, least, most] of source.matchAll(TOKEN)) {
    const inner = sizes.length - 1
    if (least !== undefined) {
      const times = Math.max(1, Number(least), Number(most ?? 0))
      sizes[inner]! += last * (times - 1)
      last *= times
    } else if (token === "(") {
      sizes.push(1)
      last = 1
    } else if (token === ")" && inner > 0) {
      last = sizes.pop()!
      sizes[inner - 1]! += last
    } else if (token === "*" || token === "+" || token === "?") {
      sizes[inner]! += 1
      last += 1
    } else {
      last = 1
      sizes[inner]! += token.startsWith("\\Q") ? token.length : 1
    }
  }
  return sizes.reduce((sum, size) => sum + size, 0)
}
