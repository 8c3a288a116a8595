/**
 * Sends messages through a temporary broker in this process, so that V8 has begun to compile their path when the first real client comes.
 *
 * That broker runs beside the node. It has its own clock, storage, meters and settings, writes no log, and listens on free loopback ports
 * for a password that only this process knows.
 */
import { randomBytes } from "node:crypto"
import { type AddressInfo, connect, createServer } from "node:net"
import * as AmqpProtocol from "@effectmq/amqp/AmqpProtocol"
import * as KafkaProtocol from "@effectmq/kafka/KafkaProtocol"
import * as MqttProtocol from "@effectmq/mqtt/MqttProtocol"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { sleepUntilDue } from "@effectmq/runtime/clock/Ticks"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Scheduler from "effect/Scheduler"
import { passwords } from "../security/passwords.js"
import * as Presets from "../presets/protocolPresets.js"
import { amqpScript } from "./amqpScript.js"
import { Conversation, type Script } from "./Conversation.js"
import { kafkaScript } from "./kafkaScript.js"
import { mqttScript } from "./mqttScript.js"
import { pausingScheduler } from "./pausingScheduler.js"

const host = "127.0.0.1"

const warmable = [
  { name: "mqtt", registration: MqttProtocol.registration, script: mqttScript },
  { name: "kafka", registration: KafkaProtocol.registration, script: kafkaScript },
  { name: "amqp", registration: AmqpProtocol.registration, script: amqpScript }
] as const

/** The processes of one node would share a listener on port 0, so each finds ports of its own. All are held until the last is found. */
const freePorts = (count: number, reserved: ReadonlyArray<number>): Effect.Effect<ReadonlyArray<number>, Error> => {
  const listening = Effect.callback<ReturnType<typeof createServer>, Error>((resume) => {
    const probe = createServer().on("error", (error) => resume(Effect.fail(error)))
    probe.listen({ host, port: 0, exclusive: true }, () => resume(Effect.succeed(probe)))
  })
  const held = Effect.acquireRelease(listening, (probe) =>
    Effect.callback<void>((resume) => void probe.close(() => resume(Effect.void)))
  )
  const port = Effect.map(held, (probe) => (probe.address() as AddressInfo).port)
  return Effect.scoped(Effect.replicateEffect(Effect.repeat(port, { while: (found) => reserved.includes(found) }), count))
}

const converse = (script: Script, port: number, password: string) =>
  Effect.acquireUseRelease(
    Effect.sync(() => connect({ host, port, noDelay: true }).on("error", () => {})),
    (socket) => Effect.tryPromise({ try: () => script(new Conversation(socket), password), catch: (cause) => cause }),
    (socket) => Effect.sync(() => socket.destroy())
  )

/** Succeeds with the number of messages of each protocol. */
const sendMessages = (chosen: ReadonlyArray<(typeof warmable)[number]>, reservedPorts: ReadonlyArray<number>) =>
  Effect.gen(function* () {
    const password = randomBytes(16).toString("hex")
    const ports = yield* freePorts(chosen.length, reservedPorts)
    const listeners = chosen.flatMap(({ name }, index) => [
      [`${name}.tcp.host`, host],
      [`${name}.tcp.port`, ports[index]]
    ])
    const broker = Presets.protocols(...chosen.map(({ registration }) => registration)).pipe(
      Layer.provide([passwords((_, given) => given === password), Presets.allowAll, Presets.minimal]),
      Layer.provideMerge(Presets.inMemory({ ...Object.fromEntries(listeners), "mqtt.ws.enabled": false }))
    )
    const counts = Effect.forEach(chosen, ({ name, script }, index) =>
      Effect.map(converse(script, ports[index] as number, password), (count) => [name, count] as const)
    )
    return Object.fromEntries(yield* Effect.provide(counts, broker))
  }).pipe(
    // With the process's clock, the temporary broker would replace the time that the node has agreed with its cluster.
    Effect.provideService(Clock.Clock, Object.create(Context.get(Context.empty(), Clock.Clock))),
    // The temporary broker waits for no I/O while it starts and stops, so its fibers must give way to the event loop by themselves.
    Effect.provideService(Scheduler.Scheduler, pausingScheduler(new Steps("server.warm-up"))),
    Effect.provideService(References.MinimumLogLevel, "None"),
    Effect.updateContext((_: Context.Context<never>) => Context.empty())
  )

/**
 * Warms up those of MQTT, Kafka and AMQP that the node serves over TCP or TLS. `offered` names the node's protocols, if it does not have all.
 * It stops once the node has a client, because it would compete with that client's load.
 * A failure costs only speed, so it is logged and the node continues to serve.
 */
export const warmUp = (
  settings: Settings,
  offered?: ReadonlyArray<{ readonly name: string }>,
  reservedPorts: ReadonlyArray<number> = [],
  hasClients = () => false
): Effect.Effect<void> => {
  const chosen = warmable.filter(
    ({ name }) =>
      (offered?.some((protocol) => protocol.name === name) ?? true) &&
      (settings[`${name}.tcp.enabled`] || (settings[`${name}.tls.enabled`] && settings[`${name}.tls.certFile`] !== undefined))
  )
  if (chosen.length === 0 || !settings["node.roles"].includes("broker")) return Effect.void
  return sendMessages(chosen, reservedPorts).pipe(
    Effect.timeout("10 seconds"),
    Effect.flatMap((counts) => Effect.annotateLogs(Effect.logDebug("the message paths are warmed up"), counts)),
    Effect.raceFirst(Effect.andThen(sleepUntilDue(20, hasClients), Effect.logDebug("the node is too busy to warm up"))),
    Effect.catchCause((cause) => Effect.logWarning("the message paths could not be warmed up", cause))
  )
}
