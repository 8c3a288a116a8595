/**
 * Changes of a binding whose queue was stored by another node, and is still being opened on this one, has failed to open, or waits for its name.
 */
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { expect, it, onTestFinished, vi } from "vitest"
import { emptyTable, text } from "../src/codec/FieldTable.js"
import { Definitions } from "../src/Definitions.js"
import type { Definition, DefinitionChange } from "../src/topology/Definition.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"
import * as Queues from "../src/Queues.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"

const bindingOf = (routingKey: string, source = "amq.direct") =>
  ({ source, destination: "jobs", destinationKind: "queue", routingKey, arguments: emptyTable }) as const

const jobs = { id: 7, name: "jobs", durable: true, autoDelete: false, arguments: emptyTable } as const

/** A queue opens when `finishOpening` is called. */
const startEmpty = async () => {
  const runtime = ManagedRuntime.make(
    Layer.merge(Queues.layerMemory, Layer.provide(MetadataDefinitions.layer, MetadataStore.layerMemory()))
  )
  onTestFinished(() => runtime.dispose())
  const [definitions, queues] = await runtime.runPromise(Effect.all([Definitions, Queues.Queues]))
  const mayOpen = Latch.makeUnsafe()
  let isBroken = false
  const failIfBroken = Effect.suspend(() => (isBroken ? Effect.die(new Error("the disk is broken")) : Effect.void))
  const logged: Array<string> = []
  const logger = Logger.layer([Logger.make(({ message }) => void logged.push(String(message)))])
  const openedNames: Array<string> = []
  const hosts = new VirtualHosts({
    definitions,
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(Effect.provide(effect, logger)),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues: {
      ...queues,
      open: (...given) => {
        openedNames.push(given[1].name)
        return mayOpen.whenOpen(Effect.andThen(failIfBroken, queues.open(...given)))
      }
    }
  })
  definitions.onChange((...change) => hosts.changed(...change))
  const host = await Effect.runPromise(hosts.open("default"))
  const write = (change: DefinitionChange["change"], definition: Definition) =>
    Effect.runPromise(definitions.submit("default", [{ change, definition }]))
  const importQueue = async () => {
    await write("put", { kind: "queue", queue: jobs })
    for (const key of ["old", "kept"]) await write("put", { kind: "binding", binding: bindingOf(key) })
  }
  const finishOpening = () => {
    mayOpen.openUnsafe()
    return vi.waitUntil(() => host.topology.queue("jobs"), { interval: 1 })
  }
  const declare = () => new Promise((resolve) => host.declareQueue(jobs, undefined, {}, resolve))
  /** The queue fails to open, and so does the attempt of a declaration. The next attempt succeeds. */
  const failOpening = async () => {
    isBroken = true
    mayOpen.openUnsafe()
    expect(String(await declare())).toContain("cannot be opened")
    isBroken = false
  }
  const keys = () => ({
    inMemory: host.topology
      .bindingsTo("queue", "jobs")
      .map(({ routingKey }) => routingKey)
      .sort(),
    stored: definitions.of("default")?.flatMap((one) => (one.kind === "binding" ? [one.binding.routingKey] : []))
  })
  return { declare, definitions, failOpening, finishOpening, host, hosts, importQueue, keys, logged, openedNames, write }
}

/** Imports a queue with the bindings `old` and `kept`. */
const start = async () => {
  const started = await startEmpty()
  await started.importQueue()
  expect(started.host.topology.queue("jobs")).toBeUndefined()
  return started
}

it.each([
  { changes: ["deleted"], left: ["kept"] },
  { changes: ["deleted", "put"], left: ["kept", "old"] },
  { changes: ["deleted", "put", "deleted"], left: ["kept"] }
] as const)("follows the last stored change of a binding while its queue opens: $changes", async ({ changes, left }) => {
  const { finishOpening, keys, write } = await start()
  for (const change of changes) await write(change, { kind: "binding", binding: bindingOf("old") })
  await finishOpening()
  expect(keys()).toEqual({ inMemory: left, stored: left })
})

it("removes a binding that a client unbinds while its queue opens", async () => {
  const { finishOpening, host, keys } = await start()
  const answer = new Promise((resolve) => host.unbind(bindingOf("old"), resolve))
  await finishOpening()
  expect(await answer).toBeUndefined()
  expect(keys()).toEqual({ inMemory: ["kept"], stored: ["kept"] })
})

/** Also imports the exchange `orders`, whose only binding waits for the queue. */
const startWithExchange = async (autoDelete: boolean) => {
  const started = await start()
  const exchange = { name: "orders", type: "direct", durable: true, autoDelete, internal: false, arguments: emptyTable } as const
  await started.write("put", { kind: "exchange", exchange })
  await started.write("put", { kind: "binding", binding: bindingOf("waiting", "orders") })
  return { ...started, exchange }
}

it("deletes a waiting binding with its exchange, so that the next exchange of the name does not inherit it", async () => {
  const { exchange, finishOpening, host, keys } = await startWithExchange(false)
  expect(await new Promise((resolve) => host.deleteExchange("orders", false, resolve))).toBeUndefined()
  expect(await new Promise((resolve) => host.declareExchange(exchange, resolve))).toBeUndefined()
  await finishOpening()
  expect(keys()).toEqual({ inMemory: ["kept", "old"], stored: ["kept", "old"] })
})

it("counts an exchange as used while its binding waits", async () => {
  const { host } = await startWithExchange(false)
  expect(() => host.deleteExchange("orders", true, () => {})).toThrow("in use")
})

it("deletes an auto-delete exchange when its last waiting binding is deleted, and not before", async () => {
  const { exchange, host, write } = await startWithExchange(true)
  const other = { kind: "binding", binding: bindingOf("other", "orders") } as const
  for (const change of ["put", "deleted"] as const) await write(change, other)
  // The answer to a declaration follows any deletion of the name that has begun.
  const before = host.topology.exchange("orders")
  expect(await new Promise((resolve) => host.declareExchange(exchange, resolve))).toBeUndefined()
  expect(before?.isDeleted).toBe(false)
  await write("deleted", { kind: "binding", binding: bindingOf("waiting", "orders") })
  await vi.waitUntil(() => host.topology.exchange("orders") === undefined, { interval: 1 })
})

it("deletes an exchange with the stored bindings of a queue that has failed to open", async () => {
  const { failOpening, host, keys, write } = await startWithExchange(false)
  await failOpening()
  await write("put", { kind: "binding", binding: bindingOf("later", "orders") })
  expect(await new Promise((resolve) => host.deleteExchange("orders", false, resolve))).toBeUndefined()
  expect(keys()).toEqual({ inMemory: [], stored: ["kept", "old"] })
})

it("gives a queue that has failed to open its remaining bindings when it opens", async () => {
  const { declare, failOpening, host, keys } = await start()
  await failOpening()
  expect(await new Promise((resolve) => host.unbind(bindingOf("old"), resolve))).toBeUndefined()
  expect(await declare()).toBeUndefined()
  expect(keys()).toEqual({ inMemory: ["kept"], stored: ["kept"] })
})

it("unbinds a transient queue that has taken the name of a queue that has failed to open", async () => {
  const { declare, failOpening, host, keys } = await start()
  await failOpening()
  const owner = {}
  const declared = new Promise((resolve) =>
    host.declareQueue({ name: "jobs", durable: false, autoDelete: false, arguments: emptyTable }, owner, {}, resolve)
  )
  expect(await declared).toBeUndefined()
  expect(await new Promise((resolve) => host.bind(bindingOf("old"), resolve))).toBeUndefined()
  expect(await new Promise((resolve) => host.unbind(bindingOf("old"), resolve))).toBeUndefined()
  expect(keys()).toEqual({ inMemory: [], stored: ["kept", "old"] })
  // The equal binding of the stored queue still waits for it.
  host.release(owner)
  expect(await declare()).toBeUndefined()
  expect(keys().inMemory).toEqual(["kept", "old"])
})

it("keeps changes of stored bindings away from a transient queue that has taken the name of a queue that has failed to open", async () => {
  const { declare, failOpening, host, keys, write } = await start()
  await failOpening()
  const owner = {}
  await new Promise((resolve) =>
    host.declareQueue({ name: "jobs", durable: false, autoDelete: false, arguments: emptyTable }, owner, {}, resolve)
  )
  expect(await new Promise((resolve) => host.bind(bindingOf("old"), resolve))).toBeUndefined()
  await write("put", { kind: "binding", binding: bindingOf("later") })
  await write("deleted", { kind: "binding", binding: bindingOf("old") })
  expect(keys().inMemory).toEqual(["old"])
  host.release(owner)
  expect(await declare()).toBeUndefined()
  expect(keys()).toEqual({ inMemory: ["kept", "later"], stored: ["kept", "later"] })
})

it("deletes the stored binding of a queue that has failed to open, in whatever order the client gives its arguments", async () => {
  const { failOpening, host, keys, write } = await start()
  const withArguments = (...names: ReadonlyArray<string>) => ({
    ...bindingOf("headers", "amq.headers"),
    arguments: new Map(names.map((name) => [name, text("any")]))
  })
  await write("put", { kind: "binding", binding: withArguments("colour", "size") })
  await failOpening()
  expect(await new Promise((resolve) => host.unbind(withArguments("size", "colour"), resolve))).toBeUndefined()
  expect(keys().stored).toEqual(["kept", "old"])
})

it("counts an exchange as used until its queue that has failed to open is deleted", async () => {
  const { failOpening, host, write } = await startWithExchange(true)
  await failOpening()
  expect(() => host.deleteExchange("orders", true, () => {})).toThrow("in use")
  await write("deleted", { kind: "queue", queue: jobs })
  await vi.waitUntil(() => host.topology.exchange("orders") === undefined, { interval: 1 })
})

/** Stores so many further bindings of the queue, and makes every step of a job seem long. */
const addMany = async ({ definitions }: Awaited<ReturnType<typeof start>>, count: number, source?: string) => {
  for (let from = 0; from < count; from += 100) {
    const some = Array.from(
      { length: 100 },
      (_, at) => ({ kind: "binding", binding: bindingOf(`key-${from + at}`, source) }) as const
    )
    await Effect.runPromise(
      definitions.submit(
        "default",
        some.map((definition) => ({ change: "put", definition }))
      )
    )
  }
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
}

it("leaves the waiting bindings alone in a further attempt that fails", async () => {
  const { failOpening, host } = await start()
  await failOpening()
  const bind = vi.spyOn(host.topology, "bind")
  await failOpening()
  expect(bind).not.toHaveBeenCalled()
})

/** Calls `act` in the turn after the queue has got its first binding. Returns how many it had then. */
const whileBinding = ({ host }: Awaited<ReturnType<typeof start>>, act: () => void) =>
  new Promise<number>((resolve) => {
    host.topology.watcher = ({ definition }) => {
      if (definition.kind !== "binding") return
      host.topology.watcher = undefined
      setImmediate(() => {
        resolve(host.topology.bindingCount)
        act()
      })
    }
  })

it("gives a queue that opens at last its bindings in steps, and answers its declaration when it has them all", async () => {
  const started = await start()
  await started.failOpening()
  await addMany(started, 300)
  const countMeanwhile = whileBinding(started, () => {})
  expect(await started.declare()).toBeUndefined()
  expect(started.host.topology.bindingCount).toBe(302)
  expect(await countMeanwhile).toBeLessThan(302)
})

it("deletes all stored bindings of a queue that is deleted during those steps", async () => {
  const started = await start()
  const { host, keys } = started
  await started.failOpening()
  await addMany(started, 300)
  const deleted = new Promise((resolve) =>
    whileBinding(started, () => host.deleteQueue(host.queueNamed("jobs", undefined), resolve))
  )
  await started.declare()
  expect([await deleted, keys()]).toEqual([undefined, { inMemory: [], stored: [] }])
})

it("deletes the bindings of a large exchange in the order of the store", async () => {
  const started = await startWithExchange(true)
  const { definitions, finishOpening, host, keys, write } = started
  await write("put", {
    kind: "binding",
    binding: { ...bindingOf("loop", "orders"), destination: "orders", destinationKind: "exchange" }
  })
  await finishOpening()
  await addMany(started, 4500, "orders")
  vi.restoreAllMocks()
  const stored = keys().stored?.slice(2) ?? []
  const submit = vi.spyOn(definitions, "submit")
  expect(await new Promise((resolve) => host.deleteExchange("orders", false, resolve))).toBeUndefined()
  const firstBindings = submit.mock.calls[1]?.[1].map(
    ({ definition }) => definition.kind === "binding" && definition.binding.routingKey
  )
  // The loop also leads to the exchange, so it has gone in the first write.
  expect(firstBindings).toEqual(stored.slice(1, 2001))
  expect([keys(), host.topology.bindingCount]).toEqual([{ inMemory: ["kept", "old"], stored: ["kept", "old"] }, 2])
})

/** An exclusive queue `jobs` is being opened. */
const startWithExclusive = async () => {
  const [started, owner] = [await startEmpty(), {}]
  started.host.declareQueue({ name: "jobs", durable: false, autoDelete: false, arguments: emptyTable }, owner, owner, () => {})
  return { ...started, owner }
}

it.each(["open", "opening"])(
  "lets a stored queue and its bindings wait for the end of an %s transient queue of its name",
  async (state) => {
    const { finishOpening, host, importQueue, keys, owner, write } = await startWithExclusive()
    if (state === "open") await finishOpening()
    await importQueue()
    await finishOpening()
    expect(keys()).toEqual({ inMemory: [], stored: ["kept", "old"] })
    expect(await new Promise((resolve) => host.bind(bindingOf("old"), resolve))).toBeUndefined()
    await write("deleted", { kind: "binding", binding: bindingOf("old") })
    expect(keys()).toEqual({ inMemory: ["old"], stored: ["kept"] })
    host.release(owner)
    await vi.waitUntil(() => host.topology.bindingCount > 0, { interval: 1 })
    expect([host.topology.hosted("jobs")?.definition.durable, keys()]).toEqual([true, { inMemory: ["kept"], stored: ["kept"] }])
  }
)

/** The stored queue waits for an exclusive one that has too many bindings for one turn. */
const startBlockedByLarge = async () => {
  const started = await startWithExclusive()
  await started.finishOpening()
  await started.importQueue()
  for (let at = 0; at < 7000; at++) started.host.bind(bindingOf(at === 0 ? "kept" : `key-${at}`), () => {})
  return started
}

it("removes the many bindings of a transient queue in steps, before the stored queue takes its name", async () => {
  const { host, keys, owner } = await startBlockedByLarge()
  host.release(owner)
  expect([host.topology.queue("jobs"), host.topology.bindingCount]).toEqual([undefined, 7000])
  const transient = new Promise((resolve) => host.declareQueue({ ...jobs, durable: false }, undefined, {}, resolve))
  expect(String(await transient)).toContain("durable")
  expect(keys()).toEqual({ inMemory: ["kept", "old"], stored: ["kept", "old"] })
})

it("does not open a stored queue if the virtual host stops during those steps", async () => {
  const { host, hosts, openedNames, owner } = await startBlockedByLarge()
  host.release(owner)
  hosts.stopChanges()
  await vi.waitUntil(() => host.topology.bindingCount <= 2, { interval: 1 })
  expect(openedNames).toEqual(["jobs"])
})

it("does not open a stored queue that is deleted during those steps", async () => {
  const { host, keys, owner } = await startBlockedByLarge()
  host.release(owner)
  host.apply({ change: "deleted", definition: { kind: "queue", queue: jobs } })
  const declared = new Promise((resolve) => host.declareQueue({ ...jobs, durable: false }, undefined, {}, resolve))
  expect([await declared, keys().inMemory]).toEqual([undefined, []])
})

it("does not open a stored queue that was deleted while it waited for its name", async () => {
  const { finishOpening, host, importQueue, keys, owner, write } = await startWithExclusive()
  await finishOpening()
  await importQueue()
  await write("deleted", { kind: "queue", queue: jobs })
  host.release(owner)
  const declared = new Promise((resolve) => host.declareQueue({ ...jobs, durable: false }, undefined, {}, resolve))
  expect([await declared, keys().inMemory]).toEqual([undefined, []])
})

it("refuses a durable declaration if an exclusive queue takes the name while it is being stored", async () => {
  const { declare, finishOpening, host } = await startEmpty()
  const declared = declare()
  host.declareQueue({ ...jobs, durable: false }, {}, {}, () => {})
  await finishOpening()
  expect(String(await declared)).toContain("exclusive")
})

it("warns once when a stored queue begins to wait for its name", async () => {
  const { finishOpening, importQueue, logged } = await startWithExclusive()
  await finishOpening()
  await importQueue()
  await importQueue()
  await vi.waitUntil(() => logged.length > 0, { interval: 1 })
  expect(logged).toEqual([expect.stringContaining("until the transient queue of the same name is deleted")])
})

it.each([
  { type: "direct", inMemory: ["own", "stored"] },
  { type: "fanout", inMemory: ["stored"] }
])("replaces a transient $type exchange with a stored direct exchange of its name", async ({ inMemory, type }) => {
  const { finishOpening, host, keys, write } = await startEmpty()
  await write("put", { kind: "queue", queue: jobs })
  await finishOpening()
  const exchange = { name: "events", type: "direct", durable: true, autoDelete: true, internal: false, arguments: emptyTable }
  host.declareExchange({ ...exchange, type, durable: false }, () => {})
  host.bind(bindingOf("own", "events"), () => {})
  host.bind({ ...bindingOf("in"), destination: "events", destinationKind: "exchange" }, () => {})
  await write("put", { kind: "exchange", exchange })
  await write("put", { kind: "binding", binding: bindingOf("stored", "events") })
  expect(host.exchangeNamed("events").declaration).toMatchObject({ type: "direct", durable: true })
  expect([keys(), host.topology.bindingCountTo("exchange", "events")]).toEqual([{ inMemory, stored: ["stored"] }, 1])
  await new Promise((resolve) => host.deleteExchange("events", false, resolve))
  expect([keys(), host.topology.bindingCount]).toEqual([{ inMemory: [], stored: [] }, 0])
})
