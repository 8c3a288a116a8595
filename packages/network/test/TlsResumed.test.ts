/** TLS 1.3 takes a resumed session for authorized although its client has never shown a certificate. */
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { connect } from "node:tls"
import { expect, it } from "vitest"
import { type Arrival, shareArrival } from "../src/listeners/AcceptGate.js"
import { TlsStage } from "../src/listeners/tls/TlsStage.js"
import type { TlsOptions } from "../src/listeners/tls/TlsOptions.js"
import { fixture } from "./support/Clients.js"
import { serverTls } from "./support/Harness.js"

it("where a certificate is required, a resumed session has one too", async () => {
  const context = {
    ...{ cert: fixture("server.pem"), key: fixture("server.key.pem"), ca: fixture("authority.pem") },
    ticketKeys: randomBytes(48)
  }
  const accepted: Array<string | undefined> = []
  const refused: Array<string | undefined> = []
  const begin = async (clientCertificate: TlsOptions["clientCertificate"]) => {
    const stage = new TlsStage(context, { ...serverTls, clientCertificate }, 10_000, (socket, arrival) => {
      accepted.push(arrival.certificate?.commonName)
      socket.write("x")
    })
    const server = createServer((socket) => {
      const gate = {
        wait: () => {},
        refusesNow: () => false,
        refuse: (_arrival: Arrival, _reason: string, detail?: string) => {
          refused.push(detail)
          socket.destroy()
        }
      }
      const arrival = { gate } as unknown as Arrival
      shareArrival(socket, arrival)
      stage.stage(socket, arrival)
    })
    server.listen(0, "127.0.0.1")
    await once(server, "listening")
    return { server, port: (server.address() as AddressInfo).port }
  }
  const [optional, required] = [await begin("optional"), await begin("required")]
  for (const [identity, name] of [
    [{}, undefined],
    [{ cert: fixture("client.pem"), key: fixture("client.key.pem") }, "sensor-1"]
  ] as const) {
    const at = { host: "127.0.0.1", rejectUnauthorized: false, ...identity }
    const first = connect({ ...at, port: optional.port })
    first.on("data", () => {})
    const [session] = (await once(first, "session")) as [Buffer]
    const again = connect({ ...at, port: required.port, session })
    again.on("error", () => {})
    if (name === undefined) await once(again, "close")
    else await once(again, "data")
    first.destroy()
    again.destroy()
  }
  expect(accepted).toEqual([undefined, "sensor-1", "sensor-1"])
  expect(refused).toEqual(["none presented"])
  for (const { server } of [optional, required]) server.close()
})
