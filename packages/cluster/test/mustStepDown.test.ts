import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { expect, it } from "vitest"
import { mustStepDown } from "../src/nodes/core/mustStepDown.js"

const all = ["meta", "journal", "broker"]
const worker = ["journal", "broker"]
const meta = ["meta"]

/** Node 1 owns one group with these replicas. */
const imageOf = (roles: ReadonlyArray<ReadonlyArray<string>>, replicas: ReadonlyArray<number>, processOf?: number): Image =>
  ({
    nodesById: new Map(roles.map((own, at) => [String(at + 1), { nodeId: at + 1, roles: own, isStoreless: true }])),
    groupsById: new Map([["1", { ...implicitGroup(1), revision: 1, replicas }]]),
    locationsByNode: new Map(processOf === undefined ? [] : [["1", { processOf }]])
  }) as unknown as Image

it.each([
  ["one of three nodes is cut off", imageOf([all, all, all], [1, 2, 3]), [], true],
  ["the same with one replica", imageOf([all, all, all], [1]), [], true],
  ["an election takes long", imageOf([all, all, all], [1, 2, 3]), [2], false],
  ["the other of two voters is down", imageOf([all, all], [1, 2]), [], false],
  ["two of five nodes are cut off with a majority of a group", imageOf([all, all, all, all, all], [1, 2, 3]), [2], true],
  ["only separate voters are down", imageOf([worker, worker, worker, meta, meta, meta], [1, 2, 3]), [2, 3], false],
  ["the group's replicas are on the other side", imageOf([worker, worker, worker, all, all, all], [1, 4, 5]), [2, 3], true],
  ["the first process of a single node hangs", imageOf([["broker"], all], [2], 2), [], false]
])("decides whether a node steps down when %s", (_, image, reached, isDown) => {
  expect(mustStepDown(image, 1, new Set(reached))).toBe(isDown)
})
