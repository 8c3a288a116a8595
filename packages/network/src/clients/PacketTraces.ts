/**
 * The packets of single clients, for whoever watches them. Protocols record; packets are decoded when a watcher takes them.
 *
 * Invariants
 * - A client that nobody watches costs one check per packet.
 * - A watcher holds a bounded number of packets. It is told how many it missed, and never slows the client.
 * - No field leaves with a secret: bytes are only counted, and values under names like `password` are masked.
 */
import { isSecretKey, printable } from "@effectmq/metrics/core/LogLine"
import type { TracedPacket } from "@effectmq/schemas/admin/Trace"
import * as Context from "effect/Context"
import * as Layer from "effect/Layer"
import type { Connection } from "../connections/Connection.js"

export interface DecodedPacket {
  readonly type: string
  readonly fields: object
}

export interface RecordedPacket extends Pick<TracedPacket, "protocol" | "direction" | "sizeBytes"> {
  readonly connection: Pick<Connection, "remoteAddress" | "remotePort">
  decode(): DecodedPacket | Promise<DecodedPacket>
}

const waitingMax = 500

/** Pairs such as `{ name: "sasl.password", value }`. */
const withoutSecretPairs = (value: unknown): unknown => {
  if (typeof value !== "object" || value === null) return value
  if (Array.isArray(value)) return value.map(withoutSecretPairs)
  const { name } = value as { readonly name?: unknown }
  const isSecret = typeof name === "string" && isSecretKey(name)
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => [key, isSecret && key === "value" ? "[redacted]" : withoutSecretPairs(one)])
  )
}

/** Bounded, as JSON, without secrets. */
export const masked = (fields: object): object => withoutSecretPairs(printable(fields, -2)) as object

const decodedOf = async ({ decode }: RecordedPacket): Promise<DecodedPacket> => {
  try {
    const { fields, type } = await decode()
    return { type, fields: masked(fields) }
  } catch {
    // Neither the bytes nor the error are shown: nobody knows which part is a secret.
    return { type: "unreadable", fields: {} }
  }
}

export class PacketWatch {
  private waiting: Array<readonly [atMs: number, packet: RecordedPacket]> = []
  private missed = 0

  constructor(readonly close: () => void) {}

  add(packet: RecordedPacket): void {
    if (this.waiting.length < waitingMax) this.waiting.push([Date.now(), packet])
    else this.missed++
  }

  /** What was recorded since the last call. */
  async take(): Promise<{ readonly packets: ReadonlyArray<Omit<TracedPacket, "nodeId">>; readonly missed: number }> {
    const { missed, waiting } = this
    this.waiting = []
    this.missed = 0
    const packets: Array<Omit<TracedPacket, "nodeId">> = []
    for (const [atMs, packet] of waiting) {
      const { connection, direction, protocol, sizeBytes } = packet
      const address = `${connection.remoteAddress}:${connection.remotePort}`
      packets.push({ atMs, protocol, direction, address, sizeBytes, ...(await decodedOf(packet)) })
    }
    return { packets, missed }
  }
}

export class PacketWatches {
  private readonly watchesByClientId = new Map<string, Set<PacketWatch>>()
  private readonly listeners = new Set<(clientId: string) => void>()

  isWatched(clientId: string): boolean {
    return this.watchesByClientId.size > 0 && this.watchesByClientId.has(clientId)
  }

  record(clientId: string, packet: RecordedPacket): void {
    for (const watch of this.watchesByClientId.get(clientId) ?? []) watch.add(packet)
  }

  /** Of all clients with this id, whatever their protocol and tenant. */
  watch(clientId: string): PacketWatch {
    const watches = this.watchesByClientId.get(clientId) ?? new Set()
    const watch = new PacketWatch(() => {
      if (!watches.delete(watch) || watches.size > 0) return
      this.watchesByClientId.delete(clientId)
      this.changed(clientId)
    })
    this.watchesByClientId.set(clientId, watches.add(watch))
    this.changed(clientId)
    return watch
  }

  /** `isWatched` may answer otherwise for the id. Returns how to stop. */
  onChange(listener: (clientId: string) => void): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  private changed(clientId: string): void {
    for (const listener of this.listeners) listener(clientId)
  }
}

/** undefined: no client can be watched. */
export const PacketTraces = Context.Reference("@effectmq/network/clients/PacketTraces", {
  defaultValue: (): PacketWatches | undefined => undefined
})

export const layer: Layer.Layer<never> = Layer.sync(PacketTraces, () => new PacketWatches())
