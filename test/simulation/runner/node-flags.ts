/** The flags of Node for a process that runs seeds [pure]. There is one such process for each core. */
export const NODE_FLAGS: ReadonlyArray<string> = [
  "--disable-warning=ExperimentalWarning",
  "--max-semi-space-size=64",
  "--single-threaded-gc"
]
