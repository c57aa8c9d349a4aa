/** Applies `ClusterOptions.limits` (harness.ts). Each process of the cluster preloads this module. */
import { changeLimits } from "../support/limits.ts"

changeLimits(JSON.parse(process.env["MERIDIAN_TEST_LIMITS"] ?? "{}") as Parameters<typeof changeLimits>[0])
