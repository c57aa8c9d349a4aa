/**
 * Returns the text of an error's cause [pure]. For the error of a port, this text often names a field and how to fix
 * it.
 */
export const causeText = (cause: unknown): string => (cause instanceof Error ? cause.message : String(cause))
