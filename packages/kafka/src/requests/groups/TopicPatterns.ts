/**
 * The topics that a subscription's pattern matches. Patterns are RE2, as in Kafka, so matching takes linear time. A pattern is only run on
 * the topics that are new since it was last used, within the connection's work budget.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { expandsTooFar, expansionProblem } from "@effectmq/security/patterns/PatternSize"
import * as Effect from "effect/Effect"
import type { RE2JS } from "re2js"
import type { Call } from "../Api.js"
import { limits } from "../../limits.js"
import { nextTurn } from "../turns.js"
import type { GroupTopic, GroupTopics } from "../../groups/core/PartitionKey.js"

interface Matched {
  readonly expression: RE2JS
  /** The topics that the pattern was last run on. Both lists are in the order of names. */
  tried: ReadonlyArray<GroupTopic>
  matches: ReadonlyArray<string>
}

/** For each tenant. A pattern that was dropped is run on all topics again. */
const keptLimits = { bytesMax: 128 * 1024 * 1024, entriesMax: 256, idleMs: 5 * 60_000 }

const bytesOf = ({ expression, matches }: Matched): number => 128 * expression.programSize() + 8 * matches.length

const keptByTenant = new WeakMap<GroupTopics, Cache<string, Matched>>()

/** Fails with what is wrong with the pattern. */
export const compilePattern = (pattern: string): Effect.Effect<RE2JS, string> =>
  pattern.length > limits.patternCharactersMax
    ? Effect.fail(`it has more than ${limits.patternCharactersMax} characters`)
    : Effect.promise(() => import("re2js")).pipe(
        Effect.filterOrFail(
          () => !expandsTooFar(pattern),
          () => expansionProblem
        ),
        Effect.flatMap(({ RE2JS }) =>
          Effect.try({ try: () => RE2JS.compile(pattern), catch: (error) => (error as Error).message })
        ),
        Effect.filterOrFail(
          (expression) => expression.programSize() <= limits.patternInstructionsMax,
          () => expansionProblem
        )
      )

/** Sorted names. */
export const matchTopics = Effect.fnUntraced(function* (call: Call, pattern: string) {
  const { topics } = call.client
  const kept = keptByTenant.get(topics) ?? new Cache<string, Matched>(keptLimits)
  keptByTenant.set(topics, kept)
  const matched = kept.get(pattern) ?? { expression: yield* compilePattern(pattern), tried: [], matches: [] }
  // Requests that arrive during the scan share the compiled pattern.
  kept.set(pattern, matched, bytesOf(matched))

  const list = topics.list()
  const { expression, matches: before, tried } = matched
  if (tried === list) return before
  const matches: Array<string> = []
  let [triedAt, matchAt] = [0, 0]
  for (const { name } of list) {
    while (triedAt < tried.length && tried[triedAt].name < name) triedAt++
    while (matchAt < before.length && before[matchAt] < name) matchAt++
    const isTried = tried[triedAt]?.name === name
    if (isTried ? before[matchAt] === name : expression.matches(name)) matches.push(name)
    const units = isTried ? 1 : 1 + ((name.length * expression.programSize()) >> 3)
    if (call.session.budget.charge(units)) yield* nextTurn(call)
  }
  matched.tried = list
  matched.matches = matches
  kept.set(pattern, matched, bytesOf(matched))
  return matches
})
