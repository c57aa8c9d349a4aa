/** Starts the longest test files first, so that no core is idle while the last of them runs. */
import { BaseSequencer, type TestSpecification } from "vitest/node"

/** Without earlier timings, vitest starts with the largest files. These files are small, but slow. */
const LONGEST = [
  "test/simulation/seeds.slow.test.ts",
  "test/simulation/swarm/seeds.slow.test.ts",
  "test/integration/mirror/offsets.slow.test.ts",
  "test/simulation/mirror/switched-producers.slow.test.ts",
  "test/simulation/database-outage/groups.slow.test.ts",
  "test/integration/operations/playground.slow.test.ts",
  "test/contract/metadata-store/sqlite.slow.test.ts",
  "test/simulation/determinism.slow.test.ts",
  "test/unit/bin/command-line.slow.test.ts",
  "test/integration/mirror/mirror.slow.test.ts",
  "test/unit/log/checkpoint/checkpoint.slow.test.ts",
  "test/contract/metadata-store/sqlite-contract.slow.test.ts"
]

export class LongestFirst extends BaseSequencer {
  override async sort(files: Array<TestSpecification>): Promise<Array<TestSpecification>> {
    const rank = ({ moduleId }: TestSpecification) => {
      const place = LONGEST.findIndex((file) => moduleId.endsWith(`/${file}`))
      return place === -1 ? LONGEST.length : place
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}
