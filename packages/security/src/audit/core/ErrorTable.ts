/**
 * The last errors of each client, in bounded memory: so many clients, the one that was heard of longest ago forgotten first, and so many
 * errors of each. What happens again and again is one entry that counts.
 */
import type { ClientError } from "@effectmq/schemas/admin/Sessions"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"

export type { ClientError }

export interface ClientErrors {
  readonly clientId: string
  /** Newest first. */
  readonly errors: ReadonlyArray<ClientError>
}

const clientsMax = 10_000
const errorsMax = 10
const textMax = 500
/** Longer client ids are known by their beginning. */
const idMax = 1024

export class ErrorTable {
  /** By tenant and client id; those heard of last at the end. */
  private readonly entriesByKey = new Map<
    string,
    { readonly tenant: string; readonly clientId: string; errors: Array<ClientError> }
  >()

  private keyOf(tenant: string, clientId: string): string {
    return `${tenant} ${ownPrefix(clientId, idMax)}`
  }

  add(tenant: string, clientId: string, error: Omit<ClientError, "count">): void {
    const key = this.keyOf(tenant, clientId)
    const known = this.entriesByKey.get(key)
    const errors = known?.errors ?? []
    const detail = ownPrefix(error.detail, textMax)
    const last = errors[0]
    const isSame = last !== undefined && last.what === error.what && last.detail === detail && last.address === error.address
    const entry = { ...error, detail, count: isSame ? last.count + 1 : 1 }
    this.entriesByKey.delete(key)
    this.entriesByKey.set(key, {
      tenant,
      clientId: ownPrefix(clientId, idMax),
      errors: [entry, ...errors.slice(isSame ? 1 : 0)].slice(0, errorsMax)
    })
    if (this.entriesByKey.size <= clientsMax) return
    for (const oldest of this.entriesByKey.keys()) {
      this.entriesByKey.delete(oldest)
      return
    }
  }

  of(tenant: string, clientId: string): ReadonlyArray<ClientError> {
    return this.entriesByKey.get(this.keyOf(tenant, clientId))?.errors ?? []
  }

  /** Those heard of last come first. */
  all(tenant: string): ReadonlyArray<ClientErrors> {
    return [...this.entriesByKey.values()].filter((entry) => entry.tenant === tenant).reverse()
  }
}
