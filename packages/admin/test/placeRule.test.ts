/**
 * Moving an ACL rule gives the wanted order, and no step on the way changes the order of the other rules.
 */
import { compareRules } from "@effectmq/metadata/core/image/RuleList"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { placeRule } from "../src/access/placeRule.js"

const rulesAt = (positions: ReadonlyArray<number>): ReadonlyArray<AclRule> =>
  positions.map((position, at) => ({
    tenant: "default",
    id: `r${at}`,
    position,
    effect: "allow",
    who: {},
    action: "all",
    filter: "#"
  }))

const idsOf = (rules: ReadonlyArray<AclRule>) => rules.toSorted(compareRules).map(({ id }) => id)

describe("a rule that moves", () => {
  it.each([[[10, 20, 30, 40, 50]], [[1, 2, 3, 4, 5]], [[7, 7, 7, 7, 7]], [[-1, 0, 0, 2, 90]]])(
    "among the positions %j",
    (positions) => {
      const rules = rulesAt(positions)
      for (const [from, moved] of rules.entries()) {
        const others = idsOf(rules).filter((id) => id !== moved.id)
        for (const [at, neighbour] of others.entries()) {
          for (const [beside, to] of [
            [{ before: neighbour }, at],
            [{ after: neighbour }, at + 1]
          ] as const) {
            const { position, shifted } = Result.getOrThrow(placeRule(rules, moved.id, beside))
            let now = rules
            for (const step of [...shifted, { ...moved, position }]) {
              now = now.map((rule) => (rule.id === step.id ? step : rule))
              expect(idsOf(now).filter((id) => id !== moved.id)).toEqual(others)
              expect(idsOf(now).indexOf(moved.id)).toBeGreaterThanOrEqual(Math.min(from, to))
              expect(idsOf(now).indexOf(moved.id)).toBeLessThanOrEqual(Math.max(from, to))
            }
            expect(idsOf(now).indexOf(moved.id)).toBe(to)
          }
        }
      }
    }
  )

  it("is refused without a neighbour, or if too many rules would have to make room", () => {
    const rules = rulesAt(Array.from({ length: 1100 }, (_, at) => at))
    const refusalOf = (beside: object) => Result.getOrThrow(Result.flip(placeRule(rules, "r0", beside))).message
    expect(refusalOf({})).toBe("expected either before or after")
    expect(refusalOf({ before: "r0" })).toBe("there is no other rule r0")
    expect(refusalOf({ after: "r1" })).toContain("more than 1000 rules")
  })
})
