/** The identity of a client, in Kafka's format `User:name` [pure]. */

const PREFIX = "User:"

/** The principal of a client that has not authenticated. */
export const ANONYMOUS = `${PREFIX}ANONYMOUS`

export const principalOf = (user: string): string => PREFIX + user

export const userOf = (principal: string): string => principal.slice(PREFIX.length)
