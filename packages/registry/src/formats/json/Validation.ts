/**
 * The state of checking one payload against a JSON Schema: the work that is left, and the reason for a refusal.
 *
 * Each keyword pays for its own entries and for the part of the value that it walks, so that no payload holds the event loop for long.
 */
import { keywordStepsMax, patternStepsMax } from "../../limits.js"
import { PayloadError } from "../../PayloadError.js"
import { Steps } from "../../payloads/values.js"
import { ExactNumbers } from "./ExactNumbers.js"

const tooManySteps = "checking the payload takes too many steps"
const pathLengthMax = 300

export interface Failure {
  readonly reason: string
  /** A JSON pointer to the value that a keyword has refused. */
  readonly path: string
  /** The property of that value which is missing or not allowed. */
  readonly member?: string | undefined
}

export class Validation {
  readonly steps = new Steps(0, tooManySteps)
  readonly patternSteps = new Steps(0, tooManySteps)
  readonly numbers = new ExactNumbers(this.steps)
  /** The failure of the last check that returned false. */
  failure: Failure = { reason: "", path: "" }

  begin(root: unknown, sizeBytes: number, text: string): void {
    this.steps.left = keywordStepsMax(sizeBytes)
    this.patternSteps.left = patternStepsMax(sizeBytes)
    this.numbers.begin(text, root)
  }

  fail(reason: string, member?: string): false {
    this.failure = { reason, path: "", member }
    return false
  }

  /** Passes on the failure of the member `key`. */
  failWithin(key: string | number): false {
    const { member, path, reason } = this.failure
    this.failure = { reason, path: `/${key}${path}`, member }
    return false
  }

  error(): PayloadError {
    const { member, path, reason } = this.failure
    return new PayloadError(reason, (member === undefined ? path : `${path}/${member}`).slice(0, pathLengthMax))
  }
}
