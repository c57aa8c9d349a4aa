/**
 * The commands, one on each line. The program takes their flags and their help from this list, and an agent takes their
 * handlers from it. Because the command `agent` imports the list, root-command.ts adds that command itself.
 */
export { acls } from "./acls/flags.ts"
export { bench } from "./bench/flags.ts"
export { buckets } from "./buckets/flags.ts"
export { clients } from "./clients/flags.ts"
export { configCommand } from "./config/flags.ts"
export { cost } from "./cost/flags.ts"
export { drill } from "./drill/flags.ts"
export { health } from "./health/flags.ts"
export { metadata } from "./metadata/flags.ts"
export { mirror } from "./mirror/flags.ts"
export { playground } from "./playground/flags.ts"
export { region } from "./region/flags.ts"
export { scrub } from "./scrub/flags.ts"
export { segment } from "./segment/flags.ts"
export { snapshot } from "./snapshot/flags.ts"
export { status } from "./status/flags.ts"
export { storage } from "./storage/flags.ts"
export { topic } from "./topic/flags.ts"
export { topology } from "./topology/flags.ts"
export { users } from "./users/flags.ts"
