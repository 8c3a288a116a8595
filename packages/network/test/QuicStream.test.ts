/** A `QuicStream` and quiche, joined in memory, so that the test decides which datagrams arrive. */
import { randomBytes } from "node:crypto"
import type { Socket as UdpSocket } from "node:dgram"
import { describe, expect, it, onTestFinished } from "vitest"
import type { QuicheConnection } from "../src/listeners/quic/Binding.js"
import { connectionIdBytes, datagramBytesMax, loadQuiche, serverConfig, withTransport } from "../src/listeners/quic/Quiche.js"
import { QuicStream } from "../src/listeners/quic/QuicStream.js"
import { fixture } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"
import { hasQuic } from "./support/QuicClient.js"

const clientHost = { host: "127.0.0.1", port: 1 }
const serverHost = { host: "127.0.0.1", port: 2 }
/** Ends a loop that would otherwise never return to the test. */
const datagramsMax = 10_000

const transfer = (sender: QuicheConnection, receiver: QuicheConnection, from = clientHost, to = serverHost): void => {
  const datagram = Buffer.alloc(datagramBytesMax)
  for (let sent = sender.send(datagram); sent !== null; sent = sender.send(datagram))
    receiver.recv(datagram.subarray(0, sent[0]), { from, to })
}

/** The client has completed the handshake, but has not received the server's confirmation. */
const connectedPair = (idleTimeoutMs?: number) => {
  const quiche = loadQuiche()
  const tls = withTransport(quiche.Config.withBoringSslCtx(true, false, Buffer.from(fixture("authority.pem"))), "mqtt")
  if (idleTimeoutMs !== undefined) tls.setMaxIdleTimeout(idleTimeoutMs)
  const client = quiche.Connection.connect("localhost", randomBytes(connectionIdBytes), clientHost, serverHost, tls)
  const config = serverConfig(quiche, { cert: serverTls.certificate.pem, key: serverTls.key.pem }, serverTls, "mqtt")
  const noRetry = undefined as unknown as Uint8Array
  const server = quiche.Connection.accept(randomBytes(connectionIdBytes), noRetry, serverHost, clientHost, config)
  while (!client.isEstablished()) {
    transfer(client, server)
    transfer(server, client, serverHost, clientHost)
  }
  transfer(client, server)
  return { client, server }
}

/** An unconfirmed client whose probe is due. */
const unconfirmedClient = async () => {
  const { client, server } = connectedPair()
  await expect.poll(() => client.timeout()).toBe(0)
  // The time is rounded down, so the deadline may still be a fraction of a millisecond away.
  while (client.timeout() === 0) client.onTimeout()

  const datagrams: Array<Buffer> = []
  const send = (slab: Buffer, start: number, length: number) => {
    if (datagrams.length === datagramsMax) throw new Error("too many datagrams")
    datagrams.push(slab.subarray(start, start + length))
  }
  const stream = new QuicStream(client, { send } as unknown as UdpSocket, clientHost, serverHost, { onProgress: () => {} })
  onTestFinished(() => void stream.destroy())
  return { client, datagrams, server, stream }
}

describe.runIf(hasQuic)("a QUIC stream whose handshake probe is due", () => {
  it("tells its peer when it is destroyed", async () => {
    const { datagrams, server, stream } = await unconfirmedClient()
    stream.destroy()
    expect(datagrams.length).toBeLessThan(10)
    for (const datagram of datagrams) server.recv(datagram, { from: clientHost, to: serverHost })
    expect(server.peerError()).toMatchObject({ isApp: true, errorCode: 0 })
  })

  it("returns to the event loop although quiche offers packets without end", async () => {
    const { client, datagrams, stream } = await unconfirmedClient()
    client.close(true, 0, Buffer.alloc(0))
    stream.destroy()
    expect(datagrams.length).toBeGreaterThan(100)
    expect(datagrams.length).toBeLessThan(datagramsMax)
  })
})

describe.runIf(hasQuic)("a quiet client with a short idle timeout", () => {
  it("is pinged again and again, and is given up once it no longer answers", async () => {
    const { client, server } = connectedPair(900)
    let [heardCount, isReachable] = [0, true]
    const send = (slab: Buffer, start: number, length: number) => {
      if (!isReachable) return
      heardCount++
      client.recv(slab.subarray(start, start + length), { from: serverHost, to: clientHost })
      const datagram = Buffer.alloc(datagramBytesMax)
      for (let sent = client.send(datagram); sent !== null; sent = client.send(datagram))
        stream.receive(datagram.subarray(0, sent[0]), clientHost)
    }
    const stream = new QuicStream(server, { send } as unknown as UdpSocket, serverHost, clientHost, { onProgress: () => {} })
    onTestFinished(() => void stream.destroy())
    stream.on("error", () => {}).schedule()
    await expect.poll(() => heardCount, { timeout: 10_000 }).toBeGreaterThan(5)
    expect(stream.failure()).toBeUndefined()
    isReachable = false
    await expect.poll(() => stream.errored?.message, { timeout: 10_000 }).toBe("timed out")
  })
})
