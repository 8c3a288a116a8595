/**
 * Topic permissions of RabbitMQ as topic filters.
 */
import { matches } from "@effectmq/security/acl/core/FilterRelation"
import { expect, it } from "vitest"
import { expressionOf } from "../src/admin/import/permissionRules.js"
import { topicFilters } from "../src/admin/import/topicFilters.js"

it.each([
  ["", [], true],
  ["^(.*)$", ["+/#"], true],
  ["^a\\.[^.]+\\.b$", ["a/+/b"], true],
  ["^a(\\..*)?$", ["a/+/#", "a"], true],
  ["^(?:a|b)[.]{client_id}$", ["a/%c", "b/%c"], true],
  ["^a.*", ["a/#"], false],
  ["a.b$", ["a/b"], false],
  ["^(?!a|b|c).*", [], false],
  ["^[a|b|c]$", [], false],
  ["(a|b)".repeat(12), [], false]
])("%s is %j", (expression, filters, isExact) => {
  expect(topicFilters(expression, "write")).toEqual({ filters, isExact })
})

it("never allows more than the expression, and the same where it says so", () => {
  const pieces = ["", "a", "\\.", ".", ".*", ".+", "[^.]+", "(a|b)", "?", "*", "|", "$"]
  const joined = (left: ReadonlyArray<string>, right: ReadonlyArray<string>) =>
    left.flatMap((one) => right.map((other) => one + other))
  const keys = joined(joined(["a", "b", "ab"], ["", ".a", ".ba"]), ["", ".b"])
  const wrong = [...new Set([pieces, pieces, pieces, ["", "$"]].reduce(joined, ["", "^"]))].filter((pattern) => {
    const expression = expressionOf(pattern || "^$")
    const { filters, isExact } = topicFilters(pattern, "write")
    const allows = (key: string) => filters.some((filter) => matches(filter, key.replaceAll(".", "/")))
    return expression && keys.some((key) => (allows(key) ? !expression.test(key) : isExact && expression.test(key)))
  })
  expect(wrong).toEqual([])
})
