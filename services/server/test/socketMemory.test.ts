import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import process from "node:process"
import { findSocketCounter } from "@effectmq/storage/disk/ResidentMemory"
import { expect, it, onTestFinished } from "vitest"
import { socketLimitsFor } from "../src/memory/socketMemory.js"

const counterOver = (textByPath: Readonly<Record<string, string>>) => findSocketCounter((path) => textByPath[path])?.()

it("finds the memory of sockets in both versions of control groups, with and without a namespace", () => {
  const stat = "anon 1\nsock 4096\nsock_throttled 7\n"
  expect([
    counterOver({ "/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup//memory.stat": stat }),
    counterOver({
      "/proc/self/cgroup": "0::/a\n",
      "/sys/fs/cgroup/a/memory.stat": stat,
      "/sys/fs/cgroup/memory.stat": "sock 9\n"
    }),
    counterOver({ "/proc/self/cgroup": "4:memory:/a\n0::/\n", "/sys/fs/cgroup/memory/memory.kmem.tcp.usage_in_bytes": "0\n" }),
    counterOver({})
  ]).toEqual([4096, 4096, 0, undefined])
})

it("on Linux, keeps the backlog of a client that does not read out of the system, and discards it with the connection", async () => {
  const limits = socketLimitsFor(256 * 1024 * 1024)
  expect(limits !== undefined).toBe(process.platform === "linux")
  if (limits === undefined) return
  const server = createServer().listen(0, "127.0.0.1")
  await once(server, "listening")
  const client = connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1" })
  onTestFinished(() => void [client.destroy(), server.close()])
  const [socket] = (await once(server, "connection")) as [Socket]
  limits.limitBuffers(socket)
  let takenBytes = 0
  for (; socket.writableLength === 0; takenBytes += 4096) socket.write(Buffer.alloc(4096))
  // The client's receive buffer takes a part too. Without the limit, the system takes several megabytes.
  expect(takenBytes).toBeLessThan(1_000_000)
  limits.discardOutput(socket)
  socket.destroy()
  let receivedBytes = 0
  client.on("error", () => {}).on("data", ({ length }) => void (receivedBytes += length))
  await new Promise((resolve) => client.once("close", resolve))
  expect(receivedBytes).toBeLessThan(takenBytes - 16_384)
})

it("on Linux, tells how much input waits in the system", async () => {
  const limits = socketLimitsFor(256 * 1024 * 1024)
  expect(limits !== undefined).toBe(process.platform === "linux")
  if (limits === undefined) return
  const server = createServer({ pauseOnConnect: true }).listen(0, "127.0.0.1")
  await once(server, "listening")
  const client = connect({ port: (server.address() as AddressInfo).port, host: "127.0.0.1" }).on("error", () => {})
  const [socket] = (await once(server, "connection")) as [Socket]
  onTestFinished(() => void [socket.destroy(), client.destroy(), server.close()])
  client.write(Buffer.alloc(1000))
  await expect.poll(() => limits.inputBytesOf(socket), { timeout: 10_000 }).toBe(1000)
})
