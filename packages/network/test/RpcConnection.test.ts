import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import { expect, it } from "vitest"
import { makeRpcConnection } from "../src/nodes/rpc/RpcConnection.js"

it.each([0, 1, 2, 3])("a call fails if its client is closed %i microtasks after it has asked for a link", async (steps) => {
  const scope = Effect.runSync(Scope.make())
  const making = makeRpcConnection({ connect: () => Effect.never } as never, {
    channel: "test",
    target: { nodeId: 2, address: "unused" },
    backOffMs: 1,
    backOffMsMax: 1,
    onFrame: () => {},
    onBroken: () => {}
  })
  const waiting = Effect.runFork(Effect.flip(Effect.runSync(Scope.provide(making, scope)).wanted))
  for (let step = 0; step < steps; step++) await Promise.resolve()
  await Effect.runPromise(Scope.close(scope, Exit.void))
  await new Promise(setImmediate)
  expect(waiting.pollUnsafe()).toMatchObject({ value: { reason: "unreachable" } })
})
