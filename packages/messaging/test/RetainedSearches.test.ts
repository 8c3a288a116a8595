import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it } from "vitest"
import { RetainedSearches } from "../src/cluster/retained/RetainedSearches.js"
import type { Retained } from "../src/retained/Retained.js"

it("a long search visits a limited number of nodes before it lets the event loop turn", () => {
  let visitCount = 0
  const cursor = { done: false, next: (visits: number) => void (visitCount += visits) }
  const retained = { sequence: 1, find: () => cursor } as unknown as Retained
  new RetainedSearches(new ManualTime(), () => {}).request("search", retained, "a/+/none", 1)
  expect(visitCount).toBeGreaterThan(0)
  expect(visitCount).toBeLessThanOrEqual(32_000)
})
