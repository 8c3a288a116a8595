/**
 * Kafka's calls for ACLs, with many rules.
 */
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { visitBoundRules } from "../src/internal/admin/aclBindings.js"
import { KafkaWorld } from "./support/KafkaWorld.js"

it("lets the event loop turn while it converts the rules", async () => {
  let [nowMs, count, countAtFirstTurn] = [performance.now(), 0, 0]
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 20))
  onTestFinished(() => clock.mockRestore())
  const rule: AclRule = { tenant: "default", id: "r", position: 0, effect: "allow", action: "all", filter: "t", who: {} }
  setImmediate(() => (countAtFirstTurn = count))
  await Effect.runPromise(visitBoundRules(new Array(5000).fill(rule), () => count++))
  expect([countAtFirstTurn, count]).toEqual([512, 5000])
})

it("describes and deletes the rules that match a filter", async () => {
  const world = await KafkaWorld.make({})
  onTestFinished(() => world.close())
  const client = world.connect()
  const creations = ["a", "b"].flatMap((resourceName) =>
    ["User:ann", "User:bob"].map((principal) => {
      return { resourceType: 2, resourceName, resourcePatternType: 3, principal, host: "*", operation: 3, permissionType: 3 }
    })
  )
  await client.call("CreateAcls", 2, { creations })
  const any = { resourceTypeFilter: 1, resourceNameFilter: null, patternTypeFilter: 1, operation: 1, permissionType: 1 }
  const filter = { ...any, principalFilter: null, hostFilter: null }
  const { filterResults } = await client.call("DeleteAcls", 2, { filters: [{ ...filter, principalFilter: "User:ann" }] })
  expect(filterResults[0].matchingAcls).toMatchObject([{ errorCode: 0 }, { errorCode: 0 }])
  const { resources } = await client.call("DescribeAcls", 2, filter)
  expect(resources).toHaveLength(2)
  for (const resource of resources) expect(resource.acls).toMatchObject([{ principal: "User:bob" }])
})
