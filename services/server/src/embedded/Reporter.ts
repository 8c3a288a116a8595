/**
 * Tells the program of `startBroker` about the failures of its functions, and about its arguments that have no effect.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"

/** The names of unknown options may come from data. */
const warningsMax = 100

export class Reporter {
  private readonly warnings = new Set<string>()

  constructor(
    readonly log: (entry: Effect.Effect<void>) => void,
    private readonly isStrict: boolean
  ) {}

  failed(name: string, error: unknown): void {
    this.log(Effect.logError(`${name} failed`, Cause.die(error)))
  }

  /** Calls a function of the program outside the broker's current work. */
  notify(name: string, call: () => unknown): void {
    Promise.resolve()
      .then(call)
      .catch((error) => this.failed(name, error))
  }

  warnOnce(text: string): void {
    if (this.warnings.has(text) || this.warnings.size >= warningsMax) return
    this.warnings.add(text)
    this.log(Effect.logWarning(text))
  }

  /** Reports an argument without effect. A strict broker refuses it, and any other logs a warning. */
  ignored(problem: string): void {
    if (this.isStrict) throw new TypeError(problem)
    this.warnOnce(`${problem}, so it is ignored`)
  }

  checkKeys(owner: string, options: unknown, known: ReadonlyArray<string>): void {
    if (typeof options !== "object" || options === null) return this.ignored(`${owner} must be an object`)
    for (const name of Object.keys(options))
      if (!known.includes(name)) this.ignored(`there is no "${name}" in ${owner} (there are ${known.join(", ")})`)
  }
}
