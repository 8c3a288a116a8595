/**
 * The streams that an embedded broker without `authenticate` takes from its program.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { connect, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { PassThrough } from "node:stream"
import { expect, it, onTestFinished } from "vitest"
import { handOver } from "../src/embedded/handOver.js"
import { Reporter } from "../src/embedded/Reporter.js"

it.each([
  ["a stream without an address", {}, true],
  ["a socket of this machine", { localAddress: "127.0.0.1", remoteAddress: "127.0.0.1" }, false],
  ["a socket that has lost its remote address in a reset", { localAddress: "192.0.2.2" }, true]
])("%s (%o) is refused: %s", (_name, addresses, isRefused) => {
  const stream = Object.assign(new PassThrough(), addresses)
  handOver({}, {}, new Reporter(() => {}, false)).handle(stream)
  expect(stream.destroyed).toBe(isRefused)
})

it("a Unix socket counts as local", async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-socket-"))
  const server = createServer().listen(join(folder, "mqtt"))
  const client = connect(join(folder, "mqtt"))
  onTestFinished(() => {
    client.destroy()
    server.close()
    rmSync(folder, { recursive: true, force: true })
  })
  const [socket] = await once(server, "connection")
  handOver({}, {}, new Reporter(() => {}, false)).handle(socket)
  expect(socket.destroyed).toBe(false)
  socket.destroy()
})
