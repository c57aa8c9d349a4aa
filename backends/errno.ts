/** Returns the `code` of an error, such as `ENOENT`, or an empty string if it has none. */
export const errnoOf = (error: unknown): string =>
  error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : ""
