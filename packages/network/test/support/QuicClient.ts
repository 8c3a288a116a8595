/** A QUIC client on the server's own library. `test/peers/quic` has one on another. */
import { randomBytes } from "node:crypto"
import { connectionIdBytes, loadQuiche, withTransport } from "../../src/listeners/quic/Quiche.js"
import { udpSocket } from "../../src/listeners/quic/QuicServer.js"
import { QuicStream } from "../../src/listeners/quic/QuicStream.js"
import { type Client, fixture, socketClient } from "./Clients.js"

export const hasQuic = process.platform === "linux" && process.arch === "x64"

export interface QuicClientOptions {
  readonly applicationProtocol?: string
  /** The name of a certificate among the fixtures. */
  readonly certificate?: string
  /** Sent with the end of the handshake. */
  readonly firstBytes?: Buffer
}

export const quicClient = async (
  port: number,
  { applicationProtocol = "mqtt", certificate, firstBytes }: QuicClientOptions = {}
): Promise<Client> => {
  const quiche = loadQuiche()
  const pem = (suffix: string) => (certificate === undefined ? undefined : [Buffer.from(fixture(`${certificate}${suffix}`))])
  const tls = quiche.Config.withBoringSslCtx(true, false, Buffer.from(fixture("authority.pem")), pem(".key.pem"), pem(".pem"))
  const host = "127.0.0.1"
  const udp = udpSocket(host).unref()
  await new Promise<void>((resolve) => udp.bind(0, host, resolve))
  const [local, remote] = [
    { host, port: udp.address().port },
    { host, port }
  ]
  const quic = quiche.Connection.connect(
    "localhost",
    randomBytes(connectionIdBytes),
    local,
    remote,
    withTransport(tls, applicationProtocol)
  )
  return new Promise((resolve, reject) => {
    const stream = new QuicStream(quic, udp, local, remote, {
      onProgress: () => {
        if (quic.isEstablished()) resolve(client)
        else if (stream.failure() !== undefined) reject(new Error(stream.failure()))
      }
    })
    const client = socketClient(stream)
    stream.on("end", () => stream.end()).on("close", () => udp.close())
    udp.on("message", (datagram) => stream.receive(datagram, remote))
    if (firstBytes !== undefined) stream.write(firstBytes)
    stream.schedule()
    // Only a connected socket is told that the port is closed.
    const probe = udpSocket(host).unref()
    probe.on("error", (error) => {
      reject(error)
      stream.destroy()
    })
    probe.connect(port, host, () => probe.send(""))
    stream.on("close", () => probe.close())
  })
}
