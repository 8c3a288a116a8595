/**
 * A small WebHDFS on loopback, after its specification: a name node that redirects, and a data node that takes and gives the bytes. It
 * misbehaves when it is told to.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"

/**
 * `error`: an error of the server. `standby`: another name node is the active one. `cut`: ends the answer in the middle of its body.
 * `lost`: does what was asked, and ends the connection without an answer. `gone`: ends it without having done anything.
 * `unrouted`: the 404 of a proxy that has no server behind it. `page`: a proxy's page with status 200. `io`: an IOException.
 */
export type HdfsFault = "error" | "standby" | "cut" | "lost" | "gone" | "unrouted" | "page" | "io"

interface Reply {
  readonly status: number
  readonly headers?: Record<string, string>
  readonly body?: Buffer
}

interface Stored {
  bytes: Buffer
  modifiedMs: number
}

const json = (value: unknown, status = 200): Reply => ({ status, body: Buffer.from(JSON.stringify(value)) })

const refusal = (status: number, exception: string, message: string): Reply =>
  json({ RemoteException: { exception, javaClassName: `org.apache.hadoop.${exception}`, message } }, status)

const bodyOf = async (request: IncomingMessage): Promise<Buffer> => {
  const chunks: Array<Buffer> = []
  for await (const chunk of request) chunks.push(chunk as Buffer)
  return Buffer.concat(chunks)
}

export class HdfsDouble {
  /** Asked before each request of the name node and the data node. */
  fault: (operation: string, isData: boolean) => HdfsFault | undefined = () => undefined
  /** A request waits for this. */
  before: (operation: string) => Promise<void> | undefined = () => undefined
  /** Whom the requests came from. */
  readonly users = new Set<string | null>()
  /** Wants Kerberos, as a secured cluster does. */
  isSecured = false
  private readonly files = new Map<string, Stored>()
  /** The time of the next change. */
  clock = Date.now()
  private readonly server: Server = createServer((request, response) => void this.answer(request, response))

  static async start(): Promise<HdfsDouble> {
    const double = new HdfsDouble()
    await new Promise<void>((resolve) => double.server.listen(0, "127.0.0.1", resolve))
    return double
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`
  }

  /** All files that are there. */
  get paths(): ReadonlyArray<string> {
    return [...this.files.keys()]
  }

  get contents(): ReadonlyArray<Buffer> {
    return Array.from(this.files.values(), ({ bytes }) => bytes)
  }

  stop(): Promise<void> {
    this.server.closeAllConnections()
    return new Promise((resolve) => this.server.close(() => resolve()))
  }

  private async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "", this.url)
    const operation = url.searchParams.get("op") ?? ""
    const isData = url.pathname.startsWith("/data/")
    if (isData && operation === "CREATE") response.writeContinue()
    const body = await bodyOf(request).catch(() => undefined)
    // The client has left during its upload.
    if (body === undefined) return
    await this.before(operation)
    const fault = this.fault(operation, isData)
    if (fault === "gone") return void request.socket.destroy()
    if (fault === "unrouted") return void response.writeHead(404).end("404 page not found")
    if (fault === "page") return void response.end("<html>maintenance</html>")
    if (fault === "io") return void response.writeHead(403).end(refusal(403, "IOException", "All datanodes are bad").body)
    const reply =
      fault === "error"
        ? refusal(500, "RuntimeException", "it went wrong")
        : fault === "standby"
          ? refusal(403, "StandbyException", "Operation category READ is not supported in state standby")
          : isData
            ? this.data(operation, url, body)
            : this.name(operation, url, body)
    if (fault === "lost") return void request.socket.destroy()
    const content = reply.body ?? Buffer.alloc(0)
    response.writeHead(reply.status, { "content-length": content.length, ...reply.headers })
    if (fault !== "cut") return void response.end(content)
    response.write(content.subarray(0, content.length >> 1), () => request.socket.resetAndDestroy())
  }

  private name(operation: string, url: URL, body: Buffer): Reply {
    this.users.add(url.searchParams.get("user.name"))
    if (this.isSecured) {
      const refused = refusal(401, "AuthenticationException", "Authentication required")
      return { ...refused, headers: { "www-authenticate": "Negotiate" } }
    }
    const path = decodeURIComponent(url.pathname.replace(/^\/webhdfs\/v1/, ""))
    const file = this.files.get(path)
    const missing = refusal(404, "FileNotFoundException", `File does not exist: ${path}`)
    switch (operation) {
      case "CREATE":
      case "OPEN": {
        if (body.length > 0) return refusal(400, "IllegalArgumentException", "bytes go to a data node")
        if (operation !== "CREATE" && file === undefined) return missing
        const location = `${this.url}/data${url.pathname.replace(/^\/webhdfs\/v1/, "")}${url.search}`
        return { status: 307, headers: { location } }
      }
      case "GETFILESTATUS": {
        if (file !== undefined) return json({ FileStatus: this.statusOf("", file) })
        return this.children(path).length > 0 ? json({ FileStatus: this.folderStatus("") }) : missing
      }
      case "LISTSTATUS": {
        const names = this.children(path)
        if (names.length === 0) return missing
        const statuses = names.map((name) => {
          const child = this.files.get(`${path}/${name}`)
          return child === undefined ? this.folderStatus(name) : this.statusOf(name, child)
        })
        return json({ FileStatuses: { FileStatus: statuses } })
      }
      case "RENAME": {
        const target = url.searchParams.get("destination") ?? ""
        const hasParent = this.children(target.slice(0, target.lastIndexOf("/"))).length > 0
        if (file === undefined || this.files.has(target) || !hasParent) return json({ boolean: false })
        this.files.delete(path)
        this.files.set(target, file)
        return json({ boolean: true })
      }
      case "DELETE": {
        const below = [...this.files.keys()].filter((one) => one === path || one.startsWith(`${path}/`))
        for (const one of below) this.files.delete(one)
        return json({ boolean: below.length > 0 })
      }
      default:
        return refusal(400, "IllegalArgumentException", `Invalid value for webhdfs parameter "op": ${operation}`)
    }
  }

  private data(operation: string, url: URL, body: Buffer): Reply {
    const path = decodeURIComponent(url.pathname.replace(/^\/data/, ""))
    const file = this.files.get(path)
    if (operation === "CREATE") {
      this.files.set(path, { bytes: body, modifiedMs: this.clock++ })
      return { status: 201 }
    }
    if (file === undefined) return refusal(404, "FileNotFoundException", `File does not exist: ${path}`)
    const start = Number(url.searchParams.get("offset") ?? 0)
    const length = Number(url.searchParams.get("length") ?? file.bytes.length)
    return { status: 200, body: file.bytes.subarray(start, start + length) }
  }

  private children(path: string): ReadonlyArray<string> {
    const below = [...this.files.keys()].filter((one) => one.startsWith(`${path}/`))
    return [...new Set(below.map((one) => one.slice(path.length + 1).split("/", 1)[0] as string))].sort()
  }

  private statusOf(pathSuffix: string, { bytes, modifiedMs }: Stored) {
    return { pathSuffix, type: "FILE", length: bytes.length, modificationTime: modifiedMs }
  }

  private folderStatus(pathSuffix: string) {
    return { pathSuffix, type: "DIRECTORY", length: 0, modificationTime: 0 }
  }
}
