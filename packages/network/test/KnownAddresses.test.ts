import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import * as KnownAddresses from "../src/nodes/KnownAddresses.js"
import { type NodeLink, NodeUnreachable } from "../src/nodes/NodeTransport.js"

type Answer = "link" | "refused" | "unreachable" | "silent"

/** Node 2 is at `old` in the metadata, and at `new` in the configuration. */
const setup = (answers: Readonly<Record<string, Answer>>) => {
  const tried: Array<string> = []
  const transport = KnownAddresses.make(
    {
      nodeId: 1,
      host: "",
      port: 0,
      accept: () => Effect.void,
      connect: (target) => {
        const answer = answers[target.address]
        tried.push(target.address)
        if (answer === "silent") return Effect.never
        if (answer === "link") return Effect.succeed({} as NodeLink)
        return Effect.fail(new NodeUnreachable({ target, message: "", isRefused: answer === "refused" }))
      }
    },
    [{ nodeId: 2, address: "new" }]
  )
  return { tried, connect: transport.connect({ nodeId: 2, address: "old" }, "raft/1", () => ({ onFrame() {}, onClose() {} })) }
}

it("turns to the configured address after a caller has given up on the other, and stays with it", async () => {
  const { connect, tried } = setup({ old: "silent", new: "link" })
  await Effect.runPromise(Effect.andThen(Effect.timeoutOption(connect, 1), Effect.repeat(connect, { times: 1 })))
  expect(tried).toEqual(["old", "new", "new"])
})

it.each([
  ["refused", "refused", true],
  ["refused", "unreachable", false],
  ["unreachable", "refused", false]
] as const)("with %s and %s, says that the node is not running: %s", async (old, now, isRefused) => {
  expect(await Effect.runPromise(Effect.flip(setup({ old, new: now }).connect))).toMatchObject({ isRefused })
})
