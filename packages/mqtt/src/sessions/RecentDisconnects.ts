/**
 * How the clients that left this node most recently did so. It still knows a client whose session has ended, until newer ones push it out.
 */
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import type { Disconnect } from "@effectmq/schemas/admin/Sessions"
import { type PackedDisconnect, unpackDisconnect } from "./core/PackedDisconnect.js"

/** About 10,000 clients. */
const bytesMax = 3 * 1024 * 1024

export class RecentDisconnects {
  private readonly byClient = new LeastRecent<PackedDisconnect>(() => bytesMax)

  note(tenant: string, clientId: string, disconnect: PackedDisconnect): void {
    const key = `${tenant}/${clientId}`
    this.byClient.set(key, disconnect, key.length + disconnect.length)
  }

  of(tenant: string, clientId: string): Disconnect | undefined {
    const packed = this.byClient.get(`${tenant}/${clientId}`)
    return packed === undefined ? undefined : unpackDisconnect(packed)
  }
}
