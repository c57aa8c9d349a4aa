/** Renders advice, whose commands are in backticks and whose references to the manual are paths [pure]. */
import { type Child, tag } from "./markup.ts"

export const renderAdvice = (advice: string): ReadonlyArray<Child> =>
  advice.split("`").flatMap((part, index) => (index % 2 === 0 ? withLinks(part) : tag("code", {}, ...wordsOf(part))))

/** The links are relative, so that they also work behind a proxy. */
const withLinks = (text: string): ReadonlyArray<Child> =>
  text
    .split(/(docs\/[\w/-]+\.md(?:#[\w-]+)?)/)
    .map((part, index) => (index % 2 === 0 ? part : tag("a", { href: part }, part)))

/** A word of a command moves to the next line as a whole, instead of breaking at a hyphen. */
const wordsOf = (command: string): ReadonlyArray<Child> =>
  command.split(/( )/).map((word) => (word === " " ? word : tag("span", {}, word)))
