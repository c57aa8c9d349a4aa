/** Writes commands that a user can paste into a shell [pure]. This file also runs in the browser. */

/** Quotes a word of a suggested command. Only names that Meridian has validated, such as a topic's, need no quoting. */
export const shellWord = (word: string): string =>
  /^[\w.,:/@-][\w.,:/@=-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`

/**
 * Returns a `meridian` command whose argument is a name that a client chose. Returns undefined if the name is not
 * printable, because an escaped name would select another object.
 */
export const commandAbout = (command: string, name: string, flags: ReadonlyArray<string>): string | undefined => {
  if (/[\p{C}\u2028\u2029]/u.test(name)) return undefined
  const words = name.startsWith("-") ? [...flags, "--", name] : [name, ...flags]
  return `meridian ${command} ${words.map(shellWord).join(" ")}`
}
