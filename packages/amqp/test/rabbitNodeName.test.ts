/**
 * The names of nodes in RabbitMQ's API.
 */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { cluster } from "../src/admin/management/nodeRoutes.js"
import type { ViewRequest } from "../src/admin/management/ViewRequest.js"

it("nodes with the default name get different names, and others keep theirs", () => {
  const nodes = ["effectmq", "effectmq", "north"].map((name, at) => ({ name, nodeId: at + 1 }))
  const found = Effect.runSync(cluster({ call: () => Effect.succeed({ nodes }) } as unknown as ViewRequest))
  expect(found.nodes.map(({ name }) => name)).toEqual(["effectmq", "effectmq@node-2", "north"])
})
