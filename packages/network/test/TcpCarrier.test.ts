import process from "node:process"
import { it } from "@effect/vitest"
import { Socket } from "node:net"
import * as Effect from "effect/Effect"
import { expect } from "vitest"
import type { StreamConnection } from "../src/internal/StreamConnection.js"
import { TcpHandles } from "../src/internal/TcpHandles.js"
import { isTestedRuntime, passesSelfTest } from "../src/internal/testedHandles.js"
import { harnesses } from "./support/Harness.js"
import { makePeers } from "./support/Peer.js"
import { until } from "./support/until.js"

it.scopedLive.each(harnesses.filter(({ name }) => name.startsWith("tcp")))("$name gets its carrier", (harness) =>
  Effect.gen(function* () {
    const { acceptor, peers } = makePeers()
    yield* (yield* harness.start({}, acceptor)).connect
    yield* until("accepted", () => peers.length === 1)
    const { socket } = peers[0].connection as StreamConnection
    expect(socket instanceof Socket).toBe(harness.name !== "tcp" || !isTestedRuntime(process))
  }).pipe(Effect.provide(harness.layer()))
)

it.each([
  ["linux", { node: "24.1.0" }, true],
  ["linux", { node: "99.0.0" }, false],
  ["linux", { node: "24.1.0", bun: "1.3.0" }, false],
  ["win32", { node: "24.1.0" }, false]
] as const)("uses handles on %s with %j: %s", (platform, versions, expected) => {
  expect(isTestedRuntime({ platform, versions: { ...process.versions, ...versions } })).toBe(expected)
})

it.each(["accept", "detach", "write", "shutDown"])("the self-test fails if %s no longer works", async (method) => {
  const broken = () => {
    throw new Error("changed")
  }
  expect(await passesSelfTest(Object.assign(new TcpHandles(), { [method]: broken }))).toBe(false)
})
