/**
 * Queues behind a link that a test carries frame by frame, and breaks.
 */
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { QueueLink } from "../src/links/client/QueueLink.js"
import { QueueServer, type QueueServerPorts } from "../src/links/server/QueueServer.js"
import { RemoteQueue } from "../src/links/client/RemoteQueue.js"
import { QueueMemory } from "../src/scheduling/QueueMemory.js"
import { MessageQueue } from "../src/MessageQueue.js"
import type { Queue, QueueDeclaration } from "../src/Queue.js"
import { plainSettings, type QueueSettings } from "../src/QueueSettings.js"
import { noStorage } from "../src/QueueStorage.js"
import { WritePressure } from "../src/scheduling/WritePressure.js"
import { plainFormats, QueueWorld } from "./QueueWorld.js"

export class LinkedWorld extends QueueWorld {
  isReachable = true
  canOpen = true
  /** The server gets this queue instead of a new one. */
  given: Queue | undefined = undefined
  foreignTopic: string | undefined = undefined
  readonly removed: Array<string> = []
  readonly pressure = new WritePressure(10_000)
  private frames: Array<() => void> = []
  private ends: Array<NodeLinkHandler> = []
  readonly proofs: Array<() => void> = []
  readonly dropped: Array<string> = []
  readonly serverPorts: { -readonly [Key in keyof QueueServerPorts]: QueueServerPorts[Key] } = {
    time: this.time,
    whenOwned: (callback) => void this.proofs.push(callback),
    open: (_, declaration, host, done) => {
      if (this.given !== undefined) return done(this.given)
      const queue = new MessageQueue(declaration, host, this.turns, new QueueMemory(), noStorage, plainFormats)
      done(this.canOpen ? Object.assign(queue, { foreignTopic: this.foreignTopic }) : undefined)
    },
    prepare: (_, __, done) => done(true),
    remove: (queue, done) => {
      this.removed.push(`${queue.name} with ${queue.remove().ready}`)
      done()
    }
  }
  readonly server = new QueueServer(this.serverPorts)
  isMoving = false
  readonly link = new QueueLink({
    turns: this.turns,
    pressure: this.pressure,
    dropped: (queue) => void this.dropped.push(queue),
    hello: { name: 2, epoch: 1 },
    isMoving: (): boolean => this.isMoving,
    connect: (accept, failed) => {
      if (!this.isReachable) return failed()
      const ends: Array<NodeLinkHandler> = []
      const to = (index: number) => ({
        peerNodeId: index,
        peerAddress: "",
        saturated: false,
        send: (frame: Uint8Array) => void (this.ends === ends && this.frames.push(() => ends[index]?.onFrame(frame))),
        close: () => {}
      })
      this.ends = ends
      ends.push(this.server.accept(to(1)), accept(to(0)))
    }
  })

  remote(settings: Partial<QueueSettings> = {}, more: Partial<QueueDeclaration> = {}, id = "one"): RemoteQueue {
    const declaration = { name: "q", kind: "classic", durable: true, autoDelete: false, ...more } as const
    const manager = { tenant: "t", host: this, queueNamed: () => undefined }
    return new RemoteQueue({ ...declaration, settings: { ...plainSettings, ...settings } }, id, this.link, {}, manager)
  }

  /** The queue as another node has it, whose link stays. */
  mirrored(): RemoteQueue {
    const link = new QueueLink({
      turns: this.turns,
      pressure: this.pressure,
      hello: { name: 3, epoch: 1 },
      connect: (accept) => {
        const ends: Array<NodeLinkHandler> = []
        const to = (index: number) => ({
          peerNodeId: 3,
          peerAddress: "",
          saturated: false,
          send: (frame: Uint8Array) => void this.frames.push(() => ends[index]?.onFrame(frame)),
          close: () => {}
        })
        ends.push(this.server.accept(to(1)), accept(to(0)))
      }
    })
    return new RemoteQueue(
      { name: "q", kind: "classic", durable: false, autoDelete: false, settings: plainSettings },
      "one",
      link
    )
  }

  /** Frames under way are lost. */
  cut(): void {
    const { ends } = this
    this.frames = []
    this.ends = []
    for (const end of ends) end.onClose("cut")
  }

  async step(ms = 0): Promise<void> {
    await Promise.resolve()
    this.frames.shift()?.()
    this.time.endTick()
    this.time.advance(ms)
  }

  async settle(ms = 0): Promise<void> {
    this.time.advance(ms)
    for (let quiet = 0; quiet < 6; quiet = this.frames.length > 0 ? 0 : quiet + 1) await this.step()
  }
}

export const manyRemotes = (world: LinkedWorld, count: number) =>
  Array.from({ length: count }, (_, at) => world.remote({}, { name: `q${at}` }, `id${at}`))
