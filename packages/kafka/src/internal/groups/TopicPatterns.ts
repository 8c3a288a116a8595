/**
 * The topics that a subscription's pattern matches. Patterns are RE2, as in Kafka, so matching takes linear time. A pattern is only run on
 * the topics that are new since it was last used, within the connection's work budget.
 */
import * as Effect from "effect/Effect"
import type { RE2JS } from "re2js"
import type { Call } from "../../Api.js"
import { limits } from "../limits.js"
import { nextTurn } from "../turns.js"
import type { GroupTopic, GroupTopics } from "./core/PartitionKey.js"

interface Matched {
  readonly expression: RE2JS
  names: ReadonlySet<string>
  matches: ReadonlyArray<string>
}

/** Compiled patterns that are kept for each tenant. The one that was not used for longest goes first. */
const keptMax = 256

const keptByTenant = new WeakMap<GroupTopics, Map<string, Matched>>()
const namesByList = new WeakMap<ReadonlyArray<GroupTopic>, ReadonlySet<string>>()

/** Fails with what is wrong with the pattern. */
export const compilePattern = (pattern: string): Effect.Effect<RE2JS, string> =>
  pattern.length > limits.patternCharactersMax
    ? Effect.fail(`it has more than ${limits.patternCharactersMax} characters`)
    : Effect.promise(() => import("re2js")).pipe(
        Effect.tryMap({ try: ({ RE2JS }) => RE2JS.compile(pattern), catch: (error) => (error as Error).message }),
        Effect.filterOrFail(
          (expression) => expression.programSize() <= limits.patternInstructionsMax,
          () => "its repetitions make it too large"
        )
      )

/** Sorted names. */
export const matchTopics = Effect.fnUntraced(function* (call: Call, pattern: string) {
  const { topics } = call.client
  const kept = keptByTenant.get(topics) ?? new Map<string, Matched>()
  keptByTenant.set(topics, kept)
  const matched = kept.get(pattern) ?? { expression: yield* compilePattern(pattern), names: new Set(), matches: [] }
  kept.delete(pattern)
  kept.set(pattern, matched)
  if (kept.size > keptMax) kept.delete(kept.keys().next().value as string)

  const list = topics.list()
  const names = namesByList.get(list) ?? new Set(list.map(({ name }) => name))
  namesByList.set(list, names)
  if (matched.names === names) return matched.matches
  const { expression, names: tried } = matched
  const before = new Set(matched.matches)
  const matches: Array<string> = []
  for (const name of names) {
    if (tried.has(name) ? before.has(name) : expression.matches(name)) matches.push(name)
    const units = tried.has(name) ? 1 : 1 + ((name.length * expression.programSize()) >> 3)
    if (call.session.budget.charge(units)) yield* nextTurn(call)
  }
  matched.names = names
  matched.matches = matches
  return matches
})
