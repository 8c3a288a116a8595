/**
 * The streams that an embedded broker without `authenticate` takes from its program.
 */
import { PassThrough } from "node:stream"
import { expect, it } from "vitest"
import { handOver } from "../src/internal/embedded/handOver.js"
import { Reporter } from "../src/internal/embedded/Reporter.js"

it.each([
  ["a stream in memory", {}, false],
  ["a socket of this machine", { localAddress: "127.0.0.1", remoteAddress: "127.0.0.1" }, false],
  ["a socket that has lost its remote address in a reset", { localAddress: "192.0.2.2" }, true]
])("%s (%o) is refused: %s", (_name, addresses, isRefused) => {
  const stream = Object.assign(new PassThrough(), addresses)
  handOver({}, {}, new Reporter(() => {}, false)).handle(stream)
  expect(stream.destroyed).toBe(isRefused)
})
