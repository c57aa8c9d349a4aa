/**
 * Agent groups [pure]. The agents of an agent group serve only the clients that connect to that agent group, and do no
 * work for the rest of the cluster. Agents without an agent group are called production agents.
 *
 * An agent group is not registered anywhere. It exists while it has agents, whose session ids end with these 64 bits
 * (agent-profile.ts):
 *
 *     the name as a number in bijective base 37 (63 bits) · whether the agent is read-only (1 bit)
 *
 * The encoding is reversible, so every agent can show the name, and two names never collide.
 */

export interface AgentGroup {
  readonly name: string
  readonly isReadOnly: boolean
}

/** The number of hex digits of an encoded agent group. */
export const AGENT_GROUP_DIGITS = 16

/** The longest name that fits into 63 bits. */
const NAME_LENGTH_MAX = 12

const ALPHABET = "abcdefghijklmnopqrstuvwxyz0123456789-"
const BASE = BigInt(ALPHABET.length)

/** Returns why the name is invalid, or undefined if it is valid. A valid name can be a part of a DNS name. */
export const agentGroupNameProblem = (name: string): string | undefined =>
  /^[a-z]([a-z0-9-]*[a-z0-9])?$/.test(name) && name.length <= NAME_LENGTH_MAX
    ? undefined
    : `${JSON.stringify(name)} is not a valid name for an agent group: use 1 to ${NAME_LENGTH_MAX} lowercase letters, ` +
      "digits and inner hyphens, starting with a letter"

/** The name must be valid. */
export const encodeAgentGroup = ({ name, isReadOnly }: AgentGroup): string => {
  let number = 0n
  for (const character of name) number = number * BASE + BigInt(ALPHABET.indexOf(character) + 1)
  return (2n * number + (isReadOnly ? 1n : 0n)).toString(16).padStart(AGENT_GROUP_DIGITS, "0")
}

export const decodeAgentGroup = (digits: string): AgentGroup => {
  const bits = BigInt(`0x${digits}`)
  let name = ""
  for (let number = bits / 2n; number > 0n; number = (number - 1n) / BASE) {
    name = ALPHABET[Number((number - 1n) % BASE)]! + name
  }
  return { name, isReadOnly: bits % 2n === 1n }
}
