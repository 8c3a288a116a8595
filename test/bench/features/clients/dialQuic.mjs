/**
 * The load generator's side of a QUIC connection, on the broker's own library. What is written before the handshake ends waits for it.
 */
import { randomBytes } from "node:crypto"
import { connectionIdBytes, loadQuiche, withTransport } from "../../../../packages/network/dist/listeners/quic/Quiche.js"
import { udpSocket } from "../../../../packages/network/dist/listeners/quic/QuicServer.js"
import { QuicStream } from "../../../../packages/network/dist/listeners/quic/QuicStream.js"

export const dialQuic = (port) => {
  const quiche = loadQuiche()
  const host = "127.0.0.1"
  const udp = udpSocket(host)
  udp.bind(0, host)
  udp.setRecvBufferSize(8 * 1024 * 1024)
  const [local, remote] = [
    { host, port: udp.address().port },
    { host, port }
  ]
  const config = withTransport(quiche.Config.withBoringSslCtx(false, false), "mqtt")
  const quic = quiche.Connection.connect("localhost", randomBytes(connectionIdBytes), local, remote, config)
  const stream = new QuicStream(quic, udp, local, remote, { onProgress: () => {} })
  udp.on("message", (datagram) => stream.receive(datagram, remote))
  return stream
}
