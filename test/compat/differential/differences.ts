/** Finds the differences between two normalized responses [pure]. */
export interface Difference {
  readonly path: string
  readonly their: unknown
  readonly our: unknown
}

const textShown = 400

/** Returns the smallest parts that differ, each with its path, such as `/topics/t/partitions/0/errorCode`. */
export function differencesOf(their: unknown, our: unknown, path = ""): ReadonlyArray<Difference> {
  if (!isTree(their) || !isTree(our) || Array.isArray(their) !== Array.isArray(our)) {
    return Object.is(their, our) ? [] : [{ path, their, our }]
  }
  if (Array.isArray(their) && Array.isArray(our) && their.length !== our.length) return [{ path, their, our }]
  const keys = new Set([...Object.keys(their), ...Object.keys(our)])
  return [...keys].flatMap((key) => differencesOf(their[key], our[key], `${path}/${nameOf(their[key]) ?? key}`))
}

export function show(value: unknown): string {
  const text = JSON.stringify(value) ?? "nothing"
  return text.length <= textShown ? text : `${text.slice(0, textShown)}… (${text.length} characters)`
}

function isTree(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null
}

function nameOf(value: unknown): string | undefined {
  if (!isTree(value)) return undefined
  const name = value["name"] ?? value["topic"] ?? value["resourceName"] ?? value["key"] ?? value["groupId"]
  return typeof name === "string" ? name : undefined
}
