/** The reporter of `npm test`. It prints only failures, skipped tests, ten lines of progress and the totals. */
import { MinimalReporter, type TestModule, type TestSpecification } from "vitest/node"
import { recordTime } from "./file-times.ts"

const PROGRESS_LINES = 10

export default class QuietReporter extends MinimalReporter {
  #startedAtMs = 0
  #fileCount = 0
  #finishedCount = 0

  override onTestRunStart(specifications: ReadonlyArray<TestSpecification>): void {
    super.onTestRunStart(specifications)
    this.#startedAtMs = performance.now()
    this.#fileCount = specifications.length
    this.#finishedCount = 0
  }

  override onTestModuleEnd(module: TestModule): void {
    super.onTestModuleEnd(module)
    recordTime(module.relativeModuleId, module.diagnostic().duration)
    this.#printSkips(module)
    this.#finishedCount++
    if (this.#finishedCount % Math.ceil(this.#fileCount / PROGRESS_LINES) !== 0) return
    const seconds = Math.round((performance.now() - this.#startedAtMs) / 1000)
    this.log(` ${this.#finishedCount} of ${this.#fileCount} files, ${seconds} s`)
  }

  /** skips.mjs reads these lines. vitest also marks the tests that `--testNamePattern` does not select as skipped. */
  #printSkips(module: TestModule): void {
    const selection = this.ctx.config.testNamePattern
    for (const { fullName } of module.children.allTests("skipped")) {
      if (selection?.test(fullName) ?? true) this.log(`SKIP ${module.relativeModuleId} > ${fullName}`)
    }
  }
}
