/** The root directory of the repository, so that a test does not depend on the depth of its own folder. */
import { fileURLToPath } from "node:url"

export const repository = fileURLToPath(new URL("../..", import.meta.url))
