import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { Connection } from "../src/connections/Connection.js"
import { RelayKind, type RelayOpening, readRelayFrame, relayWindowBytes } from "../src/nodes/relay/core/RelayFrame.js"
import { RelayCaller } from "../src/nodes/relay/RelayCaller.js"
import type { NodeTransportService } from "../src/nodes/NodeTransport.js"

it.each(["close", "shutdown"] as const)("sends the input that waits for credit before the frame %s", (kind) => {
  const transport = { connect: () => Effect.void } as unknown as NodeTransportService
  const caller = new RelayCaller(transport, { nodeId: 2, address: "" }, Effect.runFork)
  const handler = caller.pass({ pause: () => {} } as unknown as Connection, {} as RelayOpening, [], { answered: () => {} })
  const frames: Array<ReturnType<typeof readRelayFrame>> = []
  caller.link.send = (frame) => void frames.push(readRelayFrame(frame))
  handler.onData(Buffer.alloc(relayWindowBytes + 100_000))
  if (kind === "close") handler.onClose("peer-closed")
  else handler.onShutdown()
  expect(frames.pop()?.kind).toBe(RelayKind[kind])
  expect(frames.reduce((sum, frame) => sum + (frame?.body.length ?? 0), 0)).toBe(relayWindowBytes + 100_000)
})
