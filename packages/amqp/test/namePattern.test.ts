import { expect, it } from "vitest"
import { namePattern } from "../src/admin/management/namePattern.js"

const names = ["orders.eu", "orders-dlq", "jobs_7", "a]b", "c++"]

it.each([
  ["(?i)ORDERS", "orders.eu orders-dlq"],
  ["(?is:JOBS)_\\d", "jobs_7"],
  ["^(?!.*-dlq$)orders", "orders.eu"],
  ["\\Aorders\\.\\w+\\z", "orders.eu"],
  ["^[[:alpha:]]+_[[:digit:]]$", "jobs_7"],
  ["^[^[:alpha:]]|[[:punct:]]{2}", "c++"],
  ["(?P<Region>\\.EU)", "orders.eu"],
  ["\\QC++\\E|\\Qs.e", "orders.eu c++"],
  ["^\\p{Lu}\\pL+[_\\p{N}]+$", "jobs_7"],
  ["^(?>j|o)[a-z]++_", "jobs_7"],
  ["[]]", "a]b"],
  ["[*++]$", "c++"],
  ["^\\D+\\S$", "orders.eu orders-dlq jobs_7 a]b c++"]
])("%s", (source, found) => {
  expect(names.filter((name) => namePattern(source)?.test(name)).join(" ")).toBe(found)
})

it.each(["*", "(", "(?x) a", "(?-i)a", "\\h", "\\P{L}", "[[:nonsense:]]"])("refuses %s", (source) => {
  expect(namePattern(source)).toBeUndefined()
})
