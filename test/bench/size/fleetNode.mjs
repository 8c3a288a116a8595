/**
 * A broker whose MQTT listener also takes connections from the in-memory network, with a fleet of devices in the same process. It takes the
 * arguments of `effectmq start`. The probe's request `fleet` makes the devices act, and `accounts` loads their users or ACL rules in bulk.
 *
 * The memory and the processor time of this process include the devices' ends of the in-memory connections.
 */
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { parseArgs } from "node:util"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Meters } from "@effectmq/metrics/Meters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as MemoryNetwork from "@effectmq/network/MemoryNetwork"
import { Network } from "@effectmq/network/Network"
import { deviceRandomBytes, deviceSecretOf } from "@effectmq/security/passwords/core/DeviceSecret"
import { load } from "@effectmq/server/ConfigFile"
import { Machine } from "@effectmq/server/Machine"
import { run } from "@effectmq/server/Main"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as packets from "../packets.mjs"

const { values } = parseArgs({
  allowPositionals: true,
  options: { "data-dir": { type: "string" }, set: { type: "string", multiple: true } }
})
const flags = [`data.dir=${values["data-dir"]}`, ...values.set]
const resolved = await Effect.runPromise(Effect.provide(load({ environment: {}, flags }), NodeServices.layer))
const port = resolved.settings["mqtt.tcp.port"]

const host = Machine.defaultValue()
let memory

/** The server's own limit of connections follows the limit of open files, which does not concern connections in memory. */
const memoryNetwork = Layer.fresh(
  Layer.provide(
    MemoryNetwork.layer({ isPaced: true }),
    ConnectionLimits.layer({ connectionsMax: 1e8, connectionsPerAddressMax: 1e8 })
  )
)

const network = Layer.effect(
  Network,
  Effect.gen(function* () {
    const sockets = Context.get(yield* Layer.build(host.network), Network)
    const listen = (options, acceptor) =>
      Effect.gen(function* () {
        if (options.port === port) {
          const built = yield* Layer.build(Layer.provide(memoryNetwork, Layer.succeed(Meters, meters)))
          yield* Context.get(built, Network).listen(options, acceptor)
          memory = Context.get(built, MemoryNetwork.MemoryNetwork)
        }
        return yield* sockets.listen(options, acceptor)
      })
    const meters = yield* Meters
    return { ...sockets, listen }
  })
)
// The listener looks for silent connections as it does among sockets.
setInterval(() => memory?.advance(250), 250)

/** Devices that wait for an answer at one time. */
const windowSize = 400
const payload = Buffer.alloc(64, "a")
const clients = []
const waitersByClient = new Map()

const send = (client, bytes, answerBytes) =>
  new Promise((resolve, reject) => {
    waitersByClient.set(client, { answerBytes, resolve, reject })
    client.write(bytes)
  })

/** The client calls it as a method, so all clients can share it. */
function onChange() {
  const waiter = waitersByClient.get(this)
  if (waiter === undefined || (this.received().length < waiter.answerBytes && !this.closed())) return
  waitersByClient.delete(this)
  if (this.closed()) waiter.reject(new Error(`the broker closed a connection after ${this.take().toString("hex")}`))
  else waiter.resolve(this.take())
}

/** Builds the packet once for each number of digits, and then only writes a device's number into a copy. */
const prepared = (packetOf) => {
  const templates = []
  return (at) => {
    const digits = String(at)
    const mark = "~".repeat(digits.length)
    const parts = (templates[digits.length] ??= packetOf(mark).toString("latin1").split(mark))
    return Buffer.from(parts.join(digits), "latin1")
  }
}

const connect = (at) => packets.connect(`device-${at}`, { clean: false, keepAliveSeconds: 3600 })
const connectOf = prepared(connect)
const joinOf = prepared((at) => Buffer.concat([connect(at), packets.subscribe(`devices/${at}/commands`, 1)]))
const subscribeToAll = packets.subscribe("all", 1)
const stateOf = prepared((at) => packets.retained(`devices/${at}/state`, payload, 1))

const join = async (at) => {
  const client = memory.connect(port, { onChange })
  const answer = await send(client, joinOf(at), 9)
  assert(answer[3] === 0 && answer[8] === 1)
  return client
}

const actions = {
  visit: async (at) => (await join(at)).write(packets.disconnect),
  visitWithBroadcast: async (at) => {
    const client = await join(at)
    assert.equal((await send(client, subscribeToAll, 5))[4], 1)
    client.write(packets.disconnect)
  },
  connect: async (at, slot) => {
    clients[slot] = await join(at)
  },
  publish: (at, slot) => send(clients[slot], stateOf(at), 4),
  reconnect: async (at, slot) => {
    clients[slot] = memory.connect(port, { onChange })
    assert.equal((await send(clients[slot], connectOf(at), 4))[2], 1, "the session is present")
  }
}

/** The devices `from` to `until` are divided among the nodes. Answers null, or the first failure. */
globalThis.benchProbe.requests.fleet = async ({ action, from, nodeCount, until }) => {
  const first = from + resolved.settings["node.id"] - 1
  let next = 0
  const work = async () => {
    for (let slot = next++; first + slot * nodeCount < until; slot = next++) await actions[action](first + slot * nodeCount, slot)
  }
  const failure = await Promise.all(Array.from({ length: windowSize }, work)).then(
    () => null,
    ({ stack }) => stack
  )
  globalThis.benchProbe.answer(failure)
}

let controller
const replaced = Layer.effectDiscard(Effect.map(Controller, (own) => void (controller = own)))

/** The users' hashes vary its end. Computing a million would stall the broker's process with work that is not the broker's. */
const someHash = deviceSecretOf(randomBytes(deviceRandomBytes)).passwordHash

const accountSteps = {
  users: (at) => {
    const passwordHash = someHash.slice(0, -8) + String(at).padStart(8, "0")
    return { _tag: "PutUser", tenant: "default", name: `device-${at}`, passwordHash, superuser: false }
  },
  rules: (at) => ({
    _tag: "PutAcl",
    tenant: "default",
    id: `rule-${at}`,
    position: at,
    effect: "allow",
    action: "publish",
    filter: `devices/${at}/#`,
    who: { clientId: `device-${at}` }
  })
}
const stepsPerCommand = 250

/** The first node submits them all. */
globalThis.benchProbe.requests.accounts = async ({ count, kind }) => {
  const submit = (from) => {
    const steps = Array.from({ length: Math.min(stepsPerCommand, count - from) }, (_, at) => accountSteps[kind](from + at))
    return Effect.runPromise(Effect.flatMap(stamp, (own) => controller.submit({ _tag: "ChangeAccounts", ...own, steps })))
  }
  try {
    for (let from = 0; resolved.settings["node.id"] === 1 && from < count; from += stepsPerCommand) await submit(from)
    globalThis.benchProbe.answer(null)
  } catch ({ stack }) {
    globalThis.benchProbe.answer(stack)
  }
}

await Effect.runPromise(Effect.provideService(run(resolved, { replaced }), Machine, { ...host, network }))
