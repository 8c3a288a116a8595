/**
 * One connection to a broker of another cluster. It uses the tables by which this broker answers the same APIs.
 *
 * Invariant: after any failure the connection is closed, and all its requests are rejected.
 */
import type { Dial, DialTarget, OutboundStream } from "@effectmq/network/Dial"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { table as apiVersions } from "../apis/ApiVersions.js"
import type { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Received, Sent } from "../codec/Field.js"
import type { Fields } from "../codec/Struct.js"
import { WireReader } from "../codec/WireReader.js"
import { WireWriter } from "../codec/WireWriter.js"
import { errorNameOf } from "./errorNameOf.js"

/** The lowest and the highest version that the caller can use. */
export type Versions = readonly [first: number, last: number]

interface Pending {
  readonly correlationId: number
  readonly timer: NodeJS.Timeout
  resolve(frame: Buffer): void
  reject(error: Error): void
}

export interface ConnectionOptions {
  readonly clientId: string
  /** How errors name the cluster, such as "the source". */
  readonly peer: string
  /** A request fails if the broker sends nothing for this long. A slow link may take longer for a whole response. Default: 15 s. */
  readonly silenceMsMax?: number
  /** A fetch returns its first batch whatever its size. Default: 64 MiB. */
  readonly responseBytesMax?: number
}

export class BrokerConnection {
  /** The time on the monotonic clock after which the broker would end the login. */
  expiresAtMs = Number.POSITIVE_INFINITY
  private failure: Error | undefined
  private readonly stream: OutboundStream
  private readonly pending: Array<Pending> = []
  private readonly versionsByKey = new Map<number, Versions>([[apiVersions.key, [0, 0]]])
  private lastCorrelationId = 0
  /** First the size of a response, and then the response. */
  private frame = Buffer.alloc(4)
  private filledBytes = 0
  private isReadingSize = true
  private isRetired = false

  constructor(
    dial: Dial,
    private readonly target: DialTarget,
    readonly options: ConnectionOptions
  ) {
    this.stream = dial(target, { onData: (chunk) => this.receive(chunk), onClose: (reason) => this.close(reason) })
  }

  get isUsable(): boolean {
    return this.failure === undefined && performance.now() < this.expiresAtMs
  }

  get isClosed(): boolean {
    return this.failure !== undefined
  }

  async negotiateVersions(): Promise<void> {
    const { apiKeys, errorCode } = await this.call(apiVersions, [0, 0], { clientSoftwareName: "", clientSoftwareVersion: "" })
    if (errorCode !== ErrorCode.none) throw new Error(`${this.options.peer} answered ApiVersions with ${errorNameOf(errorCode)}`)
    for (const { apiKey, maxVersion, minVersion } of apiKeys) this.versionsByKey.set(apiKey, [minVersion, maxVersion])
  }

  supports({ key }: Pick<ApiTable, "key">, [first, last]: Versions): boolean {
    const [min, max] = this.versionsByKey.get(key) ?? [0, -1]
    return Math.min(last, max) >= Math.max(first, min)
  }

  /** The highest version that both sides have. */
  versionOf({ key, name }: Pick<ApiTable, "key" | "name">, [first, last]: Versions): number {
    if (!this.supports({ key }, [first, last]))
      throw new Error(`${this.options.peer} has no version of ${name} from ${first} to ${last}`)
    return Math.min(last, this.versionsByKey.get(key)?.[1] ?? last)
  }

  /**
   * Bytes in the result are views of the response, which belongs to the caller. With `inSteps`, a long response is decoded in several turns
   * of the event loop, so a later call may return first.
   */
  async call<Req extends Fields, Res extends Fields>(
    table: ApiTable<Req, Res>,
    versions: Versions,
    request: Sent<Req>,
    { inSteps = false } = {}
  ): Promise<Received<Res>> {
    if (this.failure !== undefined) throw this.failure
    const version = this.versionOf(table, versions)
    const isFlexible = version >= table.flexibleSince
    const correlationId = (this.lastCorrelationId = (this.lastCorrelationId + 1) % 2 ** 31)
    const writer = new WireWriter({ sizeBytes: 1024 })
    writer.uint32(0)
    writer.uint16(table.key)
    writer.uint16(version)
    writer.uint32(correlationId)
    writer.text(this.options.clientId)
    if (isFlexible) writer.uint8(0)
    table.request.write(writer.begin(version, isFlexible), request as Readonly<Record<string, unknown>>)
    const bytes = writer.view()
    bytes.writeUInt32BE(bytes.length - 4)
    const { silenceMsMax = 15_000 } = this.options
    const frame = await new Promise<Buffer>((resolve, reject) => {
      const timer = setTimeout(() => this.close(`no answer to ${table.name} within ${silenceMsMax / 1000} s`), silenceMsMax)
      this.pending.push({ correlationId, timer, resolve, reject })
      this.stream.write(bytes)
    })
    try {
      const reader = new WireReader(frame, 4).begin(version, isFlexible)
      reader.elementsMax = 10_000_000
      if (isFlexible) reader.skipTags()
      return (
        inSteps
          ? await finishInSteps("kafka.mirror-source-connection", table.response.readInSteps(reader))
          : table.response.read(reader)
      ) as Received<Res>
    } catch (error) {
      this.close(`the answer to ${table.name} is malformed: ${error instanceof Error ? error.message : error}`)
      throw this.failure
    }
  }

  /** Closes the connection as soon as its requests have been answered. */
  retire(): void {
    this.isRetired = true
    if (this.pending.length === 0) this.close("the login has expired")
  }

  close(reason: string): void {
    if (this.failure !== undefined) return
    this.failure = new Error(`${this.target.host}:${this.target.port}: ${reason}`)
    this.stream.close()
    for (const { reject, timer } of this.pending.splice(0)) {
      clearTimeout(timer)
      reject(this.failure)
    }
  }

  private receive(chunk: Buffer): void {
    for (const { timer } of this.pending) timer.refresh()
    for (let at = 0; at < chunk.length && this.failure === undefined;) {
      const count = chunk.copy(this.frame, this.filledBytes, at)
      at += count
      this.filledBytes += count
      if (this.filledBytes === this.frame.length) this.takeFrame()
    }
  }

  private takeFrame(): void {
    const { frame } = this
    const { responseBytesMax = 64 * 1024 * 1024 } = this.options
    const [first] = this.pending
    const sizeBytes = this.isReadingSize ? frame.readInt32BE() : 4
    const isExpected = this.isReadingSize || frame.readInt32BE() === first?.correlationId
    if (first === undefined || !isExpected || sizeBytes < 4 || sizeBytes > responseBytesMax)
      return this.close("the answer is not Kafka's protocol, or is too large; check the port and whether it needs TLS")
    if (!this.isReadingSize) {
      this.pending.shift()
      clearTimeout(first.timer)
      first.resolve(frame)
      if (this.isRetired) this.retire()
    }
    this.frame = Buffer.allocUnsafe(sizeBytes)
    this.filledBytes = 0
    this.isReadingSize = !this.isReadingSize
  }
}
