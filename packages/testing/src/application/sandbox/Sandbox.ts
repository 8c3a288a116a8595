/**
 * Keeps unchanged libraries inside the simulation while a process of an application runs.
 *
 * - Sockets and servers use the simulated network, the standard streams go to the trace, and signals and uncaught errors reach only their process.
 * - A library may have kept Node's own timer functions since its import. An async hook sees such timers and moves them to the simulated clock.
 * - Real I/O fails the run. It is prevented where a function can be replaced, and otherwise reported by the hook once it has started.
 *
 * Code outside the application's processes, such as the test runner's, gets the original behaviour, except that it cannot connect.
 */
import { createHook } from "node:async_hooks"
import type { Channel, ChannelListener } from "node:diagnostics_channel"
import dns from "node:dns"
import { syncBuiltinESMExports } from "node:module"
import net from "node:net"
import process from "node:process"
import { runInThisContext } from "node:vm"
import type { VirtualWorld } from "../../world/VirtualWorld.js"
import { type Addresses, isLoopback } from "../../sockets/Addresses.js"
import { AdoptedWork } from "./AdoptedWork.js"
import type { ApplicationProcess } from "../ApplicationProcess.js"
import { checkNodeInternals } from "./checkNodeInternals.js"
import { callOrigin } from "./callOrigin.js"
import { confineHttp, usesSockets } from "./confineHttp.js"
import { confineOutput, usesFiles } from "./confineOutput.js"
import { confineProcess, startsProcess, updateNamedImports } from "./confineProcess.js"
import { confineReads } from "./confineReads.js"
import { activeChannelPrototype } from "../modules/OwnSubscriptions.js"
import { Patches } from "./Patches.js"
import { SimulatedSocket } from "../../sockets/SimulatedSocket.js"

export interface SandboxHost {
  readonly world: VirtualWorld
  readonly addresses: Pick<Addresses, "connect" | "listen">
  violation(text: string): void
  afterTask(owner: ApplicationProcess): void
}

const looksUp = "looked a name up in DNS"

/** By the type of Node's asynchronous resource. */
const realWork: ReadonlyArray<readonly [type: RegExp, what: string]> = [
  [/^(FSREQCALLBACK|FSREQPROMISE|FSEVENTWRAP|STATWATCHER)$/, usesFiles],
  [/^(GETADDRINFOREQWRAP|GETNAMEINFOREQWRAP|QUERYWRAP)$/, looksUp],
  [/^(TCPWRAP|TLSWRAP|UDPWRAP)$/, usesSockets],
  [/^(PROCESSWRAP|WORKER)$/, startsProcess]
]

/** The arguments of `Server.listen` and of `Socket.connect`, which `net.connect` passes as one array. */
const targetOf = (values: ReadonlyArray<unknown>) => {
  const all = Array.isArray(values[0]) ? values[0] : values
  const [first, second] = all
  const options = typeof first === "object" && first !== null ? first : { port: first, host: second }
  return {
    host: typeof options.host === "string" && options.host !== "" ? (options.host as string) : undefined,
    port: options.path || (typeof options.port === "function" ? undefined : options.port),
    callback: all.find((value) => typeof value === "function")
  }
}

export class Sandbox {
  /** Describes the first use of a connection that belongs to another process, for the message of a failure. */
  sharedConnection: string | undefined
  private running: ApplicationProcess | undefined
  private readonly adopted = new AdoptedWork()
  /** Gives Node its own environment, exit code and HTTP agent back. */
  private swapBack: (() => void) | undefined
  private readonly patches = new Patches(
    () => this.confined,
    (who, what) => this.refuse(who, what)
  )
  private readonly hook = createHook({ init: (_id, type, _trigger, resource) => this.onResource(type, resource) })

  constructor(private readonly host: SandboxHost) {}

  confine(one: ApplicationProcess): void {
    one.process.supervisor = {
      enter: () => {
        const { state } = one
        this.running = one
        state.swap()
        this.swapBack = () => state.swap()
        this.hook.enable()
      },
      leave: () => {
        this.release()
        const origin = this.adopted.takeThreadPoolUse()
        if (origin !== undefined)
          this.refuse(one, "used an asynchronous function of node:crypto. Use its synchronous form", origin)
        this.host.afterTask(one)
      },
      crashed: (error) => one.crash(error)
    }
  }

  /** Until the world's run ends. */
  install(): void {
    const { host, patches } = this
    const problem = checkNodeInternals()
    if (problem !== undefined) return host.violation(problem)
    host.world.finalizers.push(() => this.restore())
    confineOutput(patches)
    confineProcess(patches)
    confineHttp(patches, (text) => host.violation(text))
    patches.replace(net.Server.prototype, "listen", (one, values, { self }) => this.listen(one, self as net.Server, values))
    confineReads(patches)
    patches.replace(dns, "lookup", (one, values) => this.lookUp(one, values))
    const connect = (socket: net.Socket, values: ReadonlyArray<unknown>) => this.connect(socket, values)
    patches.assign(net.Socket.prototype, "connect", function (this: net.Socket, ...values: ReadonlyArray<unknown>) {
      return connect(this, values)
    })
    patches.replace(net.Socket.prototype, "write", (one, _, { original, self }) => {
      this.checkOpener(one, self as net.Socket)
      return original()
    })
    patches.replace(activeChannelPrototype(), "subscribe", ({ state }, [listener], { original, self }) => {
      original()
      state.program?.subscriptions.add(self as Channel, listener as ChannelListener)
    })
    updateNamedImports()
    this.catchErrors("uncaughtException")
    this.catchErrors("unhandledRejection")
  }

  private release(): void {
    this.hook.disable()
    this.running = undefined
    this.swapBack?.()
    this.swapBack = undefined
  }

  private restore(): void {
    this.release()
    this.adopted.clear()
    this.patches.restore()
    syncBuiltinESMExports()
  }

  /** Undefined also within `load`. */
  private get confined(): ApplicationProcess | undefined {
    return this.host.world.isHeld ? undefined : this.running
  }

  /** No real connection is made by any code during the run: `localhost:5672` may be a broker of the developer. */
  private connect(socket: net.Socket, values: ReadonlyArray<unknown>): net.Socket {
    const { callback, host = "localhost", port } = targetOf(values)
    const { running } = this
    if (running === undefined)
      throw this.refuse(
        { name: "code outside the processes" },
        `connected to ${host}:${port}. An import() without load can cause this`
      )
    if ("encrypted" in socket) throw this.refuse(running, usesSockets)
    if (this.host.addresses.connect(running, socket, host, Number(port)))
      return callback === undefined ? socket : socket.once("connect", callback)
    throw this.refuse(
      running,
      `connected to ${host}:${port}. Only localhost, the listeners of node-N, postgres and the names of the processes are simulated. Map other names with hosts`
    )
  }

  /** A pool in a variable of a module survives a kill, but its connections never answer again. */
  private checkOpener({ name, process }: ApplicationProcess, socket: net.Socket): void {
    const opener = SimulatedSocket.openerOf(socket)
    if (opener === undefined || !process.alive) return
    if (opener.process === process && opener.incarnation === process.incarnation) return
    const who = opener.name === name ? "an earlier start" : opener.name
    this.sharedConnection ??= `${name} used a connection that ${who} had opened. Create pools and clients inside the function of the process`
  }

  private listen(one: ApplicationProcess, server: net.Server, values: ReadonlyArray<unknown>): net.Server {
    const { callback, host = "::", port } = targetOf(values)
    const portNumber = Number(port ?? 0)
    if (!(Number.isInteger(portNumber) && portNumber >= 0 && portNumber < 2 ** 16))
      throw this.refuse(one, `listened on ${port}, which is not a TCP port`)
    if (callback !== undefined) server.once("listening", callback)
    this.host.addresses.listen(one, server, portNumber, host === "localhost" ? "127.0.0.1" : host)
    return server
  }

  /** Fastify looks `localhost` up before it listens. */
  private lookUp(one: ApplicationProcess, [name, ...rest]: ReadonlyArray<unknown>): void {
    if (!isLoopback(String(name))) throw this.refuse(one, `${looksUp}: ${name}`)
    const callback = rest.at(-1) as (error: null, ...results: ReadonlyArray<unknown>) => void
    const results = (rest[0] as dns.LookupOptions | undefined)?.all ? [[{ address: "127.0.0.1", family: 4 }]] : ["127.0.0.1", 4]
    one.process.post(() => callback(null, ...results))
  }

  private refuse({ name }: { readonly name: string }, what: string, origin = callOrigin()): Error {
    const text = `real I/O in a simulation: ${name} ${what}.${origin}`
    this.host.violation(text)
    return new Error(text)
  }

  private onResource(type: string, resource: object): void {
    if (type === "PROMISE" || type === "TickObject") return
    const one = this.confined
    if (one === undefined || this.adopted.adopt(one.process, type, resource)) return
    const found = realWork.find(([pattern]) => pattern.test(type))
    if (found !== undefined) this.refuse(one, found[1])
  }

  /** The test runner's listeners would report the crash of a simulated process as an error of the test. */
  private catchErrors(event: NodeJS.UncaughtExceptionOrigin): void {
    // Jest gives a test a copy of `process`, on which Node emits nothing.
    const emitter: NodeJS.EventEmitter = runInThisContext("globalThis").process ?? process
    const others = emitter.rawListeners(event) as Array<(...values: Array<unknown>) => void>
    const { world } = this.host
    const onError = (error: unknown, ...rest: Array<unknown>) => {
      if (event === "uncaughtException") world.skipTurn()
      if (this.running !== undefined) return this.running.crash(error, event)
      world.fail(error)
      for (const listener of others) listener(error, ...rest)
    }
    emitter.removeAllListeners(event).on(event, onError)
    this.patches.onRestore(() => {
      emitter.removeAllListeners(event)
      for (const listener of others) emitter.on(event, listener)
    })
  }
}
