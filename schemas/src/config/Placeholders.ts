/**
 * Placeholders in the values of settings. A reference to an environment variable is resolved. Any other placeholder is refused, because its
 * text would otherwise become the value, and anybody can guess such a secret.
 */
import * as Result from "effect/Result"
import { isObject } from "effect/Predicate"

export type Environment = Readonly<Record<string, string | undefined>>

/** `$${` is an escaped `${`, as in Compose. */
const placeholders = /\$(\$)?\{([^}]*)\}/g
const variable = /^(?:env:)?([A-Za-z_]\w*)(?::-([^$]*)|:?\?.*)?$/s

/** Settings whose own placeholders, such as `${username}`, are filled in for each client. */
const templateKeys = /^auth\.http\./
const templateField = /^(?!env:|file:)[a-z][\w.]*$/

/** The placeholders of shells, Kubernetes, Windows, Helm, Ansible and GitHub Actions. */
const foreignPlaceholder = /^(\$[A-Z_][A-Z\d_]*|\$\(.+\)|%[A-Z_][A-Z\d_]{2,}%|\{\{.*\}\}|!(secret|env_var|ENV) .+)$/s

const supported = `a value, or a placeholder of the form \${NAME}, \${env:NAME} or \${NAME:-DEFAULT}; write $\${ for the characters \${`

export interface PlaceholderContext {
  readonly name: string
  readonly isSecret: boolean
  /** Undefined for a dynamic value and for an embedded broker, where no variables are resolved. */
  readonly environment: Environment | undefined
}

/** Returns the value with its variables resolved, or what was expected instead. A variable's value is taken as it is. */
export const resolvePlaceholders = (given: unknown, context: PlaceholderContext): Result.Result<unknown, string> => {
  const { environment, isSecret, name } = context
  const problems: Array<string> = []
  const replacement = (whole: string, escaped: string | undefined, inner: string): string => {
    if (escaped !== undefined) return whole.slice(1)
    if (templateKeys.test(name) && templateField.test(inner)) return whole
    const [, variableName, fallback] = variable.exec(inner) ?? []
    if (environment === undefined) problems.push("the value itself, because placeholders are not resolved in this source")
    else if (variableName === undefined) problems.push(supported)
    else {
      const value = (Object.hasOwn(environment, variableName) && environment[variableName]) || fallback
      if (value !== undefined) return value
      problems.push(`the environment variable ${variableName} to be set, because a placeholder names it`)
    }
    return whole
  }
  const resolved = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(resolved)
    // Bytes must stay bytes, because an error recognizes them as a possible key and hides them.
    if (ArrayBuffer.isView(value)) return value
    if (isObject(value)) return Object.fromEntries(Object.entries(value).map(([field, one]) => [field, resolved(one)]))
    if (typeof value !== "string") return value
    if (isSecret && foreignPlaceholder.test(value.trim())) problems.push(supported)
    return value.replace(placeholders, replacement)
  }
  const value = resolved(given)
  return problems[0] === undefined ? Result.succeed(value) : Result.fail(problems[0])
}
