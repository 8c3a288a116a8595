/**
 * The choice of a shard group for a new queue does not read the existing queues.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { expect, it, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import type { QueueDefinition } from "../src/topology/Definition.js"
import { Topology } from "../src/topology/Topology.js"
import { QueuePlacer } from "../src/cluster/QueuePlacer.js"

const definitionOf = (name: string, group?: number): QueueDefinition => ({
  name,
  durable: true,
  autoDelete: false,
  arguments: emptyTable,
  placement: group === undefined ? undefined : { group, id: name }
})

it("chooses the group with the fewest queues that no connection owns", () => {
  const topology = new Topology(() => 0)
  const add = (name: string, group?: number, owner?: object) =>
    topology.addQueue({ id: name, isDeleted: false, definition: definitionOf(name, group), queue: {} as Queue, owner })
  const placer = new QueuePlacer("default", topology, {} as never)
  const groups = [1, 2, 3].map((groupId) => ({ groupId, owner: groupId }))
  const pick = (): unknown => Reflect.get(placer, "pick").call(placer, groups, "balanced", groups[0], 1)
  const walk = vi.spyOn(topology.queuesByName, "values")
  add("at home")
  add("first", 2)
  add("exclusive", 3, {})
  expect(pick()).toBe(3)
  add("second", 3)
  topology.removeQueue("first")
  topology.removeQueue("exclusive")
  expect(pick()).toBe(2)
  expect(walk).not.toHaveBeenCalled()
})

it("counts the declarations that are under way, until they end", () => {
  const placer = new QueuePlacer("default", new Topology(() => 0), {} as never)
  const groups = [1, 2, 3].map((groupId) => ({ groupId, owner: groupId }))
  const call = (method: string, ...given: Array<unknown>): unknown => Reflect.get(placer, method).apply(placer, given)
  const choose = (name: string) => call("addPending", name, call("pick", groups, "balanced", groups[0], 1))
  expect([..."abcdef"].map(choose)).toEqual([1, 2, 3, 1, 2, 3])
  for (const name of "cff") placer.release(name)
  expect([..."ghi"].map(choose)).toEqual([3, 3, 1])
})
