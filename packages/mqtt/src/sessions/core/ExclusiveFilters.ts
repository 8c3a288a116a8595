/**
 * Who holds which `$exclusive/` subscription, by filter; the other nodes are told.
 */
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"

export class ExclusiveFilters<S> extends Map<string, S> {
  constructor(private readonly space: TenantSpace) {
    super()
  }

  override set(filter: string, session: S): this {
    if (!this.has(filter)) this.space.peers?.setExclusive(filter, true)
    return super.set(filter, session)
  }

  override delete(filter: string): boolean {
    const wasHeld = super.delete(filter)
    if (wasHeld) this.space.peers?.setExclusive(filter, false)
    return wasHeld
  }
}
