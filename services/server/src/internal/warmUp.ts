/**
 * Sends MQTT messages through a temporary broker in this process, so that V8 has begun to compile their path when the first real client comes.
 *
 * That broker shares only code with the node. It has its own memory, meters and settings, writes no log, and listens on a free loopback port
 * for a password that only this process knows.
 */
import { randomBytes } from "node:crypto"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import * as MqttProtocol from "@effectmq/mqtt/MqttProtocol"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as LogLevel from "effect/LogLevel"
import * as Presets from "./protocolPresets.js"

const host = "127.0.0.1"
const topic = "warm/up"
/** Three messages each. Twenty times as many take three times as long, and remove no more of the later compilation. */
const rounds = 150

const text = (value: string): Buffer => Buffer.concat([Buffer.of(0, value.length), Buffer.from(value)])

/** A packet of MQTT 3.1.1 with fewer than 128 bytes. */
const packet = (firstByte: number, ...parts: ReadonlyArray<Buffer>): Buffer => {
  const body = Buffer.concat(parts)
  return Buffer.concat([Buffer.of(firstByte, body.length), body])
}

const packetId = Buffer.of(0, 1)
const payload = Buffer.alloc(64)
const atMostOnce = packet(0x30, text(topic), payload)
const atLeastOnce = packet(0x32, text(topic), packetId, payload)

/** Sends a request, and resolves with an answer of this size. */
const exchange = (socket: Socket, request: Buffer, answerBytes: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    let answer = Buffer.alloc(0)
    const onData = (chunk: Buffer) => {
      answer = Buffer.concat([answer, chunk])
      if (answer.length < answerBytes) return
      socket.off("data", onData).off("close", onClose)
      resolve(answer)
    }
    const onClose = () => reject(new Error("the temporary broker closed the connection"))
    socket.on("data", onData).on("close", onClose).write(request)
  })

/** One client receives its own messages. Resolves with their number. */
const publishAll = async (socket: Socket, password: string): Promise<number> => {
  const login = packet(0x10, text("MQTT"), Buffer.of(4, 0xc2, 0, 60), text("warm-up"), text("warm-up"), text(password))
  await exchange(socket, login, 4)
  await exchange(socket, packet(0x82, packetId, text(topic), Buffer.of(1)), 5)
  let puback: Buffer = Buffer.alloc(0)
  for (let round = 0; round < rounds; round++) {
    await exchange(socket, Buffer.concat([puback, atMostOnce, atMostOnce]), 2 * atMostOnce.length)
    const answer = await exchange(socket, atLeastOnce, atLeastOnce.length + 4)
    const idAt = answer.indexOf(topic) + topic.length
    puback = packet(0x40, answer.subarray(idAt, idAt + 2))
  }
  return 3 * rounds
}

/** The processes of one node would share a listener on port 0, so each finds a port of its own. */
const freePort = Effect.async<number, Error>((resume) => {
  const probe = createServer().on("error", (error) => resume(Effect.fail(error)))
  probe.listen({ host, port: 0, exclusive: true }, () => {
    const { port } = probe.address() as AddressInfo
    probe.close(() => resume(Effect.succeed(port)))
  })
})

const sendMessages = Effect.flatMap(freePort, (port) => {
  const password = randomBytes(16).toString("hex")
  const broker = Presets.protocols(MqttProtocol.registration).pipe(
    Layer.provide([Presets.passwords((_, given) => given === password), Presets.allowAll, Presets.minimal]),
    Layer.provideMerge(Presets.inMemory({ "mqtt.tcp.host": host, "mqtt.tcp.port": port, "mqtt.ws.enabled": false }))
  )
  return Effect.acquireUseRelease(
    Effect.sync(() => connect({ host, port, noDelay: true }).on("error", () => {})),
    (socket) => Effect.tryPromise(() => publishAll(socket, password)),
    (socket) => Effect.sync(() => socket.destroy())
  ).pipe(
    Effect.provide(broker),
    Logger.withMinimumLogLevel(LogLevel.None),
    Effect.mapInputContext((_: Context.Context<never>) => Context.empty())
  )
})

/** A failure costs only speed, so it is logged and the node starts all the same. */
export const warmUp: Effect.Effect<void> = sendMessages.pipe(
  Effect.timeout("30 seconds"),
  Effect.flatMap((messages) => Effect.annotateLogs(Effect.logInfo("the message path is warmed up"), { messages })),
  Effect.catchAll((error) => Effect.logWarning("the message path could not be warmed up", error))
)
