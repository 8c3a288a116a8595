/**
 * The network between the nodes of one machine: a door in front of each node's RPC listener that knows which node knocks, so that
 * any link can be cut, in one direction or both, and healed.
 *
 * The first frame of a connection names the calling node. A connection that begins otherwise, such as one with TLS, is never cut.
 */
import { createConnection, createServer, type Server, type Socket } from "node:net"

/** See `NodeHandshake`: the magic, a version byte, and the caller's id. */
const callerOfNode = (hello: Buffer): number => {
  const at = hello.indexOf("EMQN")
  return at >= 0 && at + 9 <= hello.length ? hello.readUInt32BE(at + 5) : 0
}

interface Link {
  readonly from: number
  readonly to: number
  readonly near: Socket
  readonly far: Socket
}

/** `reset` ends connections and refuses new ones; `silent` lets them stand and swallows what is sent, as a lost cable does. */
export type CutKind = "reset" | "silent"

export class LinkProxy {
  /** Hears what the one that called says, as it comes; `link` is the same for all of one connection. */
  onCallerBytes: (link: object, to: number, chunk: Buffer) => void = () => undefined
  /** The bytes that nodes have sent to each other. */
  sentBytes = 0
  private readonly links = new Set<Link>()
  private readonly cuts = new Map<string, CutKind>()
  private readonly servers: Array<Server> = []

  /** `callerOf` finds the calling node in the first bytes of a connection. */
  constructor(
    private readonly nodeIds: ReadonlyArray<number>,
    private readonly callerOf = callerOfNode
  ) {}

  /** Opens the door of a node; answers the port at which the others reach it. */
  open(nodeId: number, rpcPort: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const server = createServer((near) => {
        near.on("error", () => near.destroy())
        near.once("data", (hello: Buffer) => this.accept(nodeId, rpcPort, near, hello))
      }).on("error", reject)
      this.servers.push(server)
      server.listen(0, "127.0.0.1", () => {
        const address = server.address()
        if (address === null || typeof address === "string") reject(new Error("no port"))
        else resolve(address.port)
      })
    })
  }

  /** What `from` sends reaches `to` no more. */
  cut(from: number, to: number, kind: CutKind): void {
    this.cuts.set(`${from}>${to}`, kind)
    if (kind !== "reset") return
    for (const link of [...this.links]) {
      if ((link.from === from && link.to === to) || (link.from === to && link.to === from)) this.end(link)
    }
  }

  /** The two groups hear nothing of each other. */
  partition(group: ReadonlyArray<number>, kind: CutKind): void {
    for (const one of this.nodeIds) {
      for (const other of this.nodeIds) if (group.includes(one) !== group.includes(other)) this.cut(one, other, kind)
    }
  }

  /** All links work again; connections that swallowed something are ended, as their bytes are gone. */
  heal(): void {
    const cuts = [...this.cuts.keys()]
    this.cuts.clear()
    for (const link of [...this.links]) {
      if (cuts.includes(`${link.from}>${link.to}`) || cuts.includes(`${link.to}>${link.from}`)) this.end(link)
    }
  }

  close(): void {
    for (const link of [...this.links]) this.end(link)
    for (const server of this.servers) server.close()
  }

  private accept(to: number, rpcPort: number, near: Socket, hello: Buffer): void {
    const from = this.callerOf(hello)
    if (this.cuts.get(`${from}>${to}`) === "reset" || this.cuts.get(`${to}>${from}`) === "reset") {
      near.destroy()
      return
    }
    const far = createConnection({ port: rpcPort, host: "127.0.0.1" })
    const link: Link = { from, to, near, far }
    this.links.add(link)
    far.on("error", () => this.end(link))
    near.on("close", () => this.end(link))
    far.on("close", () => this.end(link))
    const forward = (chunk: Buffer) => {
      this.onCallerBytes(link, to, chunk)
      this.pass(from, to, chunk, near, far)
    }
    forward(hello)
    near.on("data", forward)
    far.on("data", (chunk: Buffer) => this.pass(to, from, chunk, far, near))
  }

  private pass(from: number, to: number, chunk: Buffer, source: Socket, target: Socket): void {
    this.sentBytes += chunk.length
    if (this.cuts.get(`${from}>${to}`) === "silent" || target.write(chunk)) return
    source.pause()
    target.once("drain", () => source.resume())
  }

  private end(link: Link): void {
    this.links.delete(link)
    link.near.destroy()
    link.far.destroy()
  }
}
