/**
 * The broker's requests to a login service that offers HTTP/2 and has a private authority, as behind nginx or a load balancer.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer as createHttpServer } from "node:http"
import { createSecureServer, type Http2ServerRequest, type Http2ServerResponse } from "node:http2"
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net"
import type { Duplex } from "node:stream"
import { connectAsync } from "mqtt"
import { afterAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { makeCertificates } from "../support/Certificates.js"

const certificates = makeCertificates()
afterAll(certificates.remove)

const listen = async (server: Server): Promise<number> => {
  const sockets: Array<Socket> = []
  server.on("connection", (socket) => sockets.push(socket))
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

const startService = (beforeAnswer: (request: Http2ServerRequest, response: Http2ServerResponse) => void = () => {}) => {
  const tls = { cert: readFileSync(certificates.certFile), key: readFileSync(certificates.keyFile), allowHTTP1: true }
  return listen(
    createSecureServer(tls, (request, response) => {
      beforeAnswer(request, response)
      request.resume().on("end", () => response.end("allow"))
    })
  )
}

const forward = (socket: Duplex, port: number): Socket => {
  const upstream = connect(port, "127.0.0.1").on("error", () => socket.destroy())
  socket.on("error", () => upstream.destroy()).on("close", () => upstream.destroy())
  socket.pipe(upstream).pipe(socket)
  return upstream
}

/** Returns a function that says whether a new user is let in. */
const startBroker = async (servicePort: number, variables: Record<string, string> = {}) => {
  const broker = await BrokerProcess.start({
    settings: { "auth.chain": "http", "auth.http.userUrl": `https://127.0.0.1:${servicePort}/user` },
    environment: { NODE_EXTRA_CA_CERTS: certificates.caFile, ...variables }
  })
  onTestFinished(() => broker.remove())
  let count = 0
  return () =>
    connectAsync(`mqtt://127.0.0.1:${broker.port}`, {
      username: `device-${count++}`,
      password: "secret",
      reconnectPeriod: 0
    }).then(
      (client) => client.endAsync().then(() => true),
      () => false
    )
}

it("no login fails because the service ends each connection after a few requests", { timeout: 120_000 }, async () => {
  const countsByConnection = new Map<object, number>()
  const versions = new Set<string>()
  const port = await startService((request, response) => {
    const session = request.httpVersion === "2.0" ? request.stream.session : undefined
    const count = 1 + (countsByConnection.get(session ?? request.socket) ?? 0)
    countsByConnection.set(session ?? request.socket, count)
    versions.add(request.httpVersion)
    if (count !== 5) return
    if (session === undefined) response.setHeader("connection", "close")
    else session.close()
  })
  const logIn = await startBroker(port)
  for (let round = 0; round < 10; round++) expect(await Promise.all(Array.from({ length: 16 }, logIn))).not.toContain(false)
  expect([...versions]).toEqual(["1.1"])
})

it("logins work again after one timeout if the connection to the service dies without a reset", {
  timeout: 120_000
}, async () => {
  const servicePort = await startService()
  const links: Array<readonly [socket: Socket, upstream: Socket]> = []
  const logIn = await startBroker(await listen(createServer((socket) => links.push([socket, forward(socket, servicePort)]))))
  expect(await logIn()).toBe(true)
  const [[socket, upstream]] = links
  upstream.unpipe(socket)
  socket.unpipe(upstream).resume()
  // This login fails, unless the broker has already closed the connection as idle.
  await logIn()
  await expect.poll(() => socket.readableEnded || socket.destroyed, { timeout: 30_000 }).toBe(true)
  await expect.poll(logIn, { timeout: 30_000, interval: 500 }).toBe(true)
})

it("requests go through the proxy of the environment if Node is told to use it", { timeout: 120_000 }, async () => {
  const versions: Array<string> = []
  const servicePort = await startService(({ httpVersion }) => versions.push(httpVersion))
  const tunnels: Array<string | undefined> = []
  const proxy = createHttpServer().on("connect", (request, socket) => {
    tunnels.push(request.url)
    socket.write("HTTP/1.1 200 OK\r\n\r\n")
    forward(socket, servicePort)
  })
  const url = `http://127.0.0.1:${await listen(proxy)}`
  const variables = { NODE_USE_ENV_PROXY: "1", HTTPS_PROXY: url, https_proxy: url, NO_PROXY: "", no_proxy: "" }
  expect(await (await startBroker(servicePort, variables))()).toBe(true)
  expect([tunnels, versions]).toEqual([[`127.0.0.1:${servicePort}`], ["1.1"]])
})
