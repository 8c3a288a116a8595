/**
 * Kafka's calls for ACLs, with many rules.
 */
import { aclRulesOf, type Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { visitBoundRules } from "../src/admin/aclBindings.js"
import { KafkaWorld } from "./support/KafkaWorld.js"

const any = { resourceTypeFilter: 1, resourceNameFilter: null, patternTypeFilter: 1, operation: 1, permissionType: 1 }
const filter = { ...any, principalFilter: null, hostFilter: null }

const putRule = (id: string, user: string) =>
  ({ _tag: "PutAcl", tenant: "default", id, position: 0, effect: "allow", action: "all", filter: "t", who: { user } }) as const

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
  const { filterResults } = await client.call("DeleteAcls", 2, { filters: [{ ...filter, principalFilter: "User:ann" }] })
  expect(filterResults[0].matchingAcls).toMatchObject([{ errorCode: 0 }, { errorCode: 0 }])
  const { resources } = await client.call("DescribeAcls", 2, filter)
  expect(resources).toHaveLength(2)
  for (const resource of resources) expect(resource.acls).toMatchObject([{ principal: "User:bob" }])
})

it("deletes a replaced rule only if it still matches, also through a node that has not seen the replacement", async () => {
  let stale: Image | undefined
  let syncCount = 0
  const world = await KafkaWorld.make({
    metadata: (real) => ({
      ...real,
      image: () => stale ?? real.image(),
      // The request's first read gets the image from before the replacements, and the node catches up at its second.
      sync: Effect.suspend(() => {
        if (stale !== undefined && syncCount++ === 0) return Effect.succeed(stale)
        stale = undefined
        return real.sync
      })
    })
  })
  onTestFinished(() => world.close())
  const image = () => world.run(Effect.map(Metadata, (metadata) => metadata.image()))
  for (const id of ["other", "same"]) await world.submit(putRule(id, "ann"))
  const before = await image()
  await world.submit(putRule("other", "bob"))
  await world.submit({ ...putRule("same", "ann"), filter: "u" })
  stale = before
  const ofAnn = { ...filter, principalFilter: "User:ann" }
  const { filterResults } = await world.connect().call("DeleteAcls", 2, { filters: [ofAnn, ofAnn] })
  const result = { matchingAcls: [{ errorCode: 0, resourceName: "u" }] }
  expect(filterResults).toMatchObject([result, result])
  expect(aclRulesOf(await image(), "default")).toMatchObject([{ id: "other", who: { user: "bob" } }])
})

it("encodes the many rules of one resource in steps", async () => {
  const world = await KafkaWorld.make({})
  onTestFinished(() => world.close())
  const users = Array.from({ length: 1100 }, (_, at) => `u${1000 + at}`)
  await world.submit({ _tag: "ChangeAccounts", steps: users.map((user) => putRule(user, user)) })
  const expected = users.map((user) => ({ principal: `User:${user}` }))
  const client = world.connect()
  for (const version of [1, 3])
    expect((await client.call("DescribeAcls", version, filter)).resources).toMatchObject([{ acls: expected }])
  const { filterResults } = await client.call("DeleteAcls", 2, { filters: [filter] })
  expect(filterResults).toMatchObject([{ matchingAcls: expected }])
})
