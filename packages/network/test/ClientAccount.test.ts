import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { expect, it, onTestFinished } from "vitest"
import { clientAccountOf } from "../src/sockets/ClientAccount.js"

const connected = async (serverHost: string, host: string) => {
  const server = createServer({ allowHalfOpen: true }).listen(0, serverHost)
  await once(server, "listening")
  const client = connect((server.address() as AddressInfo).port, host)
  const [accepted]: Array<Socket> = await once(server, "connection")
  onTestFinished(() => {
    for (const socket of [client, accepted]) socket.destroy()
    server.close()
  })
  return { accepted, client }
}

it.each([
  ["127.0.0.1", "127.0.0.1"],
  ["0.0.0.0", "127.0.0.9"],
  ["127.0.0.1", "::ffff:127.0.0.1"],
  ["::", "127.0.0.1"],
  ["::1", "::1"]
])("finds this process behind a connection to a server on %s at %s", async (serverHost, host) => {
  expect(await clientAccountOf((await connected(serverHost, host)).accepted)).toBe("own")
})

it("does not take a closed socket, which the system lists as root's, for its own", async () => {
  const { accepted, client } = await connected("127.0.0.1", "127.0.0.1")
  const { localAddress, localPort, remoteAddress, remotePort } = accepted
  await once(client.destroy(), "close")
  expect(await clientAccountOf({ localAddress, localPort, remoteAddress, remotePort })).toBe("gone")
})
