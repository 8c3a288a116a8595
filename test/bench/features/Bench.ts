/**
 * The broker of a case, and the clients and objects that the case has opened on it.
 */
import { join } from "node:path"
import { remove, temporaryFolder } from "../peers.mjs"
import { type BrokerNode, Cluster, type Settings } from "../scale/Cluster.mjs"
import { retried } from "../size/Run.mjs"
import { request } from "./clients/http.ts"
import { ProcessorClock } from "./ProcessorClock.ts"

export interface Setup {
  readonly nodeCount?: number
  /** The nodes are the processes of one node. */
  readonly hasProcesses?: boolean
  /** `resources` last as long as the broker. */
  readonly settings?: (resources: Resources) => Settings | Promise<Settings>
}

export class Resources {
  /** They are called in reverse order. */
  readonly closers: Array<() => unknown> = []
  #folder: string | undefined

  onClose(close: () => unknown): void {
    this.closers.push(close)
  }

  /** A path in a temporary folder. */
  path(name: string): string {
    this.#folder ??= temporaryFolder()
    return join(this.#folder, name)
  }

  /** Returns the errors of the closers. One that fails does not stop the others. */
  async close(): Promise<ReadonlyArray<unknown>> {
    const errors: Array<unknown> = []
    for (const close of this.closers.splice(0).reverse()) await Promise.try(close).catch((error) => errors.push(error))
    if (this.#folder !== undefined) remove(this.#folder)
    return errors
  }
}

export interface Broker {
  readonly cluster: Cluster
  readonly clock: ProcessorClock
  readonly resources: Resources
}

export const startBroker = async ({ hasProcesses = false, nodeCount = 1, settings }: Setup, given: Settings): Promise<Broker> => {
  const resources = new Resources()
  try {
    const all = { "kafka.groups.initialDelayMs": 0, ...(await settings?.(resources)), ...given }
    const cluster = await Cluster.start({ size: nodeCount, processes: hasProcesses, settings: all })
    resources.onClose(() => cluster.stop())
    return { cluster, clock: new ProcessorClock(cluster.pids), resources }
  } catch (error) {
    await resources.close()
    throw error
  }
}

let lastNumber = 0

/** Cases share a broker, so each needs names of its own. */
export const unique = (name: string): string => `${name}-${++lastNumber}`

export class Bench extends Resources {
  readonly cluster: Cluster
  readonly clock: ProcessorClock
  readonly nodes: ReadonlyArray<BrokerNode>
  /** The node that clients use unless a case names another. */
  readonly node: BrokerNode
  readonly #portsByListener = new Map<string, number>()

  constructor({ clock, cluster }: Broker) {
    super()
    this.cluster = cluster
    this.clock = clock
    this.nodes = cluster.nodes
    this.node = cluster.nodes[0]
  }

  /** Calls the admin API, and returns the body of the answer. */
  call(method: string, path: string, body?: unknown): Promise<Buffer> {
    return request(this.node.adminPort, method, `/api/v1${path}`, body)
  }

  async get<Answer>(path: string): Promise<Answer> {
    return JSON.parse(String(await this.call("GET", path)))
  }

  /** Creates an object of the admin API, and deletes it with its data when the case ends. */
  async put(path: string, body: unknown = {}): Promise<void> {
    await this.call("PUT", path, body)
    this.onClose(() => this.call("DELETE", `${path}?loss=accept`))
  }

  /** Starts a further broker, which lasts until the case ends. */
  async otherBroker(setup: Setup = {}): Promise<Bench> {
    const broker = await startBroker(setup, {})
    const other = new Bench(broker)
    this.onClose(() => other.close().then(() => broker.resources.close()))
    return other
  }

  /** The port of a listener such as `mqtt.ws`. */
  async port(listener: string): Promise<number> {
    if (this.#portsByListener.size === 0) {
      const { listeners } = await this.get<{ listeners: ReadonlyArray<{ name: string; port: number }> }>("/status")
      for (const { name, port } of listeners) this.#portsByListener.set(name, port)
    }
    const port = this.#portsByListener.get(listener)
    if (port === undefined) throw new Error(`the broker has no listener ${listener}`)
    return port
  }
}

/** Repeats `attempt` until it succeeds, for changes that the broker applies in the background. */
export const eventually = <A>(attempt: () => Promise<A>): Promise<A> => retried(attempt, 30)
