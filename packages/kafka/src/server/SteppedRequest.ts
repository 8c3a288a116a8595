/**
 * A long request that is decoded over several turns, within its connection's budgets for work and memory.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { ApiTable, RequestOf } from "../codec/ApiTable.js"
import { WireReader } from "../codec/WireReader.js"
import type { Session } from "../sessions/Session.js"
import { elementBytes } from "../limits.js"

/** Work units of decoding one struct or string. */
const stepUnits = 8

export const noMemoryForRequest = "connection memory budget exhausted: no room for a request (limits.memoryBytesMax)"

export class SteppedRequest {
  readonly reader = new WireReader()
  private readonly job: Generator<void, RequestOf<ApiTable>>
  private heldBytes = 0

  /** `header` stands at the start of the request's body. */
  constructor(
    table: ApiTable,
    version: number,
    header: WireReader,
    private readonly session: Session
  ) {
    this.reader.reset(header.bytes(header.remaining))
    this.reader.elementsMax = header.elementsMax
    this.job = table.request.readInSteps(this.reader.begin(version, version >= table.flexibleSince))
  }

  /** Returns the request, or undefined if the connection's turn is over. */
  read(): RequestOf<ApiTable> | undefined {
    const { budget } = this.session
    budget.memory.give(this.heldBytes)
    this.heldBytes = 0
    for (;;) {
      const { done, value } = this.job.next()
      if (done === true) return value
      if (budget.charge(stepUnits)) break
    }
    if (!this.session.takeMemory(this.reader.elements * elementBytes)) throw new BytesError(noMemoryForRequest)
    this.heldBytes = this.reader.elements * elementBytes
    return undefined
  }
}
