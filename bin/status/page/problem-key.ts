/**
 * Identifies a problem across updates of the status [pure].
 *
 * The text of a problem about missing copies contains a changing count, so that text is not part of the key. For all
 * other problems the key contains the whole text, because two texts may differ only in the number in an agent's name.
 */
import { type StatusProblem } from "#replication/status/cluster-status.ts"

export const problemKey = ({ kind, name, text }: StatusProblem): string =>
  kind === "copies" ? `copies ${name}` : `${kind} ${name} ${text}`
