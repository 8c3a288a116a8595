/**
 * What is wrong with a configuration: every problem at once, each with the key, where the value came from, and what was expected.
 */
import * as Data from "effect/Data"
import { redactText, redactValue } from "./Redaction.js"

/** Where a value came from. `name` is the file's path, the variable's name or the flag as written; `dynamic` is the metadata. */
export interface Source {
  readonly kind: "default" | "file" | "environment" | "flag" | "dynamic"
  readonly name: string
}

export const sourceToString = (source: Source): string =>
  source.kind === "default" || source.kind === "dynamic"
    ? source.kind
    : source.kind === "environment"
      ? `environment variable ${source.name}`
      : source.kind === "file"
        ? `file ${source.name}`
        : `flag ${source.name}`

export interface ConfigProblem {
  readonly key: string
  readonly source: Source
  /** As given; a secret is masked. */
  readonly value: unknown
  readonly expected: string
  /** The key that was probably meant. */
  readonly suggestion: string | undefined
}

const shown = (value: unknown): string => {
  const json = JSON.stringify(value) ?? "nothing"
  return json.length > 120 ? `${json.slice(0, 117)}...` : json
}

/** What is shown in place of a secret. */
export const mask = "********"

const redacted = (problem: ConfigProblem): ConfigProblem => ({
  ...problem,
  value: redactValue(problem.value, mask),
  expected: redactText(problem.expected, mask)
})

export const problemToString = (problem: ConfigProblem): string => {
  const { expected, key, source, suggestion, value } = redacted(problem)
  const advice = suggestion === undefined ? "" : `; did you mean ${suggestion}?`
  return `${key} = ${shown(value)} (${sourceToString(source)}): expected ${expected}${advice}`
}

export class ConfigError extends Data.TaggedError("ConfigError")<{
  readonly problems: ReadonlyArray<ConfigProblem>
}> {
  /** Programs print errors with all their fields, so the fields contain no secret either. */
  constructor({ problems }: { readonly problems: ReadonlyArray<ConfigProblem> }) {
    super({ problems: problems.map(redacted) })
  }

  override get message(): string {
    return this.problems.map(problemToString).join("\n")
  }
}

/** The configuration file could not be read or is no YAML. */
export class ConfigFileError extends Data.TaggedError("ConfigFileError")<{
  readonly path: string
  readonly message: string
}> {}
