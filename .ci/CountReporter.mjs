/**
 * A Vitest reporter that counts: after every test file it writes how many tests passed and which failed so far to the file named by
 * CHECKS_COUNTS, so that a run that is ended early has counted too.
 */
import { writeFileSync } from "node:fs"
import { relative } from "node:path"
import { failuresOf } from "../test/support/runSuites.mjs"

export default class CountReporter {
  passed = 0
  /** One line for each failure, with the test's name and the start of its error. */
  failures = []

  onTestModuleEnd(module) {
    const file = relative(process.cwd(), module.moduleId)
    this.passed += [...module.children.allTests("passed")].length
    this.failures.push(...failuresOf(module).map((failure) => `${file} > ${failure}`))
    const path = process.env.CHECKS_COUNTS
    if (path !== undefined) writeFileSync(path, JSON.stringify({ passed: this.passed, failures: this.failures }))
  }
}
