/**
 * Lines of the log that clients can cause at will: of each kind one a minute and client, and of all clients together no more than a
 * person could look through.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { LineBudget } from "../../budgets/core/LineBudget.js"

const quietMs = 60_000
/** So many lines at once, and then ten a second. */
const burst = 200
const everyMs = 100
const toldBytesMax = 4 * 1024 * 1024

interface Told {
  readonly atMs: number
  unsaid: number
}

export class ClientLines {
  private readonly toldByKey = new Cache<string, Told>({ bytesMax: toldBytesMax, idleMs: quietMs })
  private readonly all: LineBudget

  /** @param nowMs of a clock that nobody sets */
  constructor(private readonly nowMs: () => number) {
    this.all = new LineBudget(burst, everyMs, nowMs())
  }

  /** How many lines of this kind about this client the next one stands for, itself among them; 0: write none. */
  take(kind: string, client: string): number {
    const key = `${kind} ${client}`
    const nowMs = this.nowMs()
    const told = this.toldByKey.get(key)
    if (told !== undefined && nowMs - told.atMs < quietMs) {
      told.unsaid++
      return 0
    }
    if (this.all.take(nowMs) === 0) return 0
    this.toldByKey.set(key, { atMs: nowMs, unsaid: 0 }, key.length)
    return 1 + (told?.unsaid ?? 0)
  }
}
