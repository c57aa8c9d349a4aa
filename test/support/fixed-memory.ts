/** The flag that gives an agent 1 GiB, so that its budgets do not depend on the machine that runs the test. */
export const FIXED_MEMORY = ["--setting", `memory.bytes=${2 ** 30}`]
