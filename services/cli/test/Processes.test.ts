import { EventEmitter, once } from "node:events"
import type { Worker } from "node:cluster"
import { type AddressInfo, createServer } from "node:net"
import { expect, it } from "vitest"
import { portClaims } from "../src/processes/PortClaims.js"

it("refuses a port on which another program listens, and remembers its answer for later processes", async () => {
  const server = createServer().listen(0, "127.0.0.1")
  await once(server, "listening")
  const { port } = server.address() as AddressInfo
  const claim = (answerClaims: ReturnType<typeof portClaims>, claimed: number) =>
    new Promise((send) => {
      const worker = Object.assign(new EventEmitter(), { send })
      answerClaims(worker as unknown as Worker)
      worker.emit("message", { type: "port-claim", host: "127.0.0.1", port: claimed })
    })
  const answerClaims = portClaims()
  expect(await claim(answerClaims, port)).toMatchObject({ port, isGranted: false })
  expect(await claim(answerClaims, 0)).toMatchObject({ isGranted: true })
  server.close()
  expect(await claim(answerClaims, port)).toMatchObject({ isGranted: false })
})
