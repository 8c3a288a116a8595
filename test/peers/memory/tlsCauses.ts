/**
 * The ways in which TLS connections make a broker hold memory. Most of it is OpenSSL's, which only the resident size shows.
 */
import type { Socket } from "node:net"
import { Duplex } from "node:stream"
import { setImmediate as nextTurn } from "node:timers/promises"
import { connect, createSecureContext } from "node:tls"
import { generate } from "mqtt-packet"
import { type Cause, destroying, range, writeAtLineRate } from "./Cause.js"
import type { World } from "./World.js"

/** About what a broker needs for a TLS connection. */
const connectionBytes = 40_000
const connectionsMax = 8000

/** The first bytes that a TLS client sends. */
const clientHello = (world: World) =>
  new Promise<Buffer>((resolve) => {
    const write = (chunk: Buffer, _: BufferEncoding, done: () => void) => {
      resolve(chunk)
      done()
    }
    const client = connect({ socket: new Duplex({ read: () => {}, write }) }).on("error", () => {})
    world.onStop(() => client.destroy())
  })

export const idleConnections: Cause = async (world) => {
  const streams: Array<{ destroy(): unknown }> = []
  await world.repeat(50, connectionsMax, async () => {
    streams.push((await world.mqtt(world.overTls)).stream)
    return connectionBytes
  })
  return destroying(streams)
}

/** A fleet connects at the same moment, as after an outage. The node may turn devices away, but must answer or close each. */
export const unpacedBurst: Cause = async (world) => {
  const options = {
    port: world.nodes[0].tlsPort,
    host: "127.0.0.1",
    rejectUnauthorized: false,
    secureContext: createSecureContext()
  }
  const [sockets, outcomes]: [Array<Socket>, Array<Promise<unknown>>] = [[], []]
  world.onStop(destroying(sockets))
  for (const at of range(4000)) {
    const socket = connect(options).on("error", () => {})
    sockets.push(socket)
    socket.write(generate({ cmd: "connect", clientId: `device-${at}`, keepalive: 0 }))
    outcomes.push(new Promise((resolve) => socket.once("data", resolve).once("close", resolve)))
    // The probes run in this process too.
    if (at % 200 === 0) await nextTurn()
  }
  await Promise.all(outcomes)
  return destroying(sockets)
}

/** Each client waits for the broker's answer to its hello, and then falls silent. */
export const unfinishedHandshakes: Cause = async (world) => {
  const [hello, sockets] = [await clientHello(world), [] as Array<Socket>]
  await world.repeat(50, connectionsMax, async () => {
    const socket = world.socket(world.nodes[0].tlsPort)
    sockets.push(socket)
    socket.write(hello)
    await new Promise((resolve, reject) => socket.once("data", resolve).once("close", reject))
    return connectionBytes
  })
  return destroying(sockets)
}

/** Each client announces a hello of nearly the largest size that OpenSSL accepts, and sends most of it in full records. */
export const unfinishedHellos =
  (count: number, portOf: (world: World) => number): Cause =>
  async (world) => {
    const recordOf = (start: ReadonlyArray<number>) => Buffer.concat([Buffer.of(22, 3, 1, 0x40, 0, ...start)], 5 + 0x4000)
    const hello = Buffer.concat([recordOf([1, 2, 0, 0]), ...range(6).map(() => recordOf([]))])
    const sockets = range(count).map(() => world.socket(portOf(world)).resume())
    await writeAtLineRate(sockets, hello)
    await world.hasReadInput()
    return destroying(sockets)
  }
