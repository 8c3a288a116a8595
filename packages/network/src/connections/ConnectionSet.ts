/**
 * A listener's connections, oldest first. They are kept in several sets, because V8 stops the process to rehash a large one.
 */
export const idsPerPart = 65_536

export class ConnectionSet<C extends { readonly id: number }> {
  size = 0
  private readonly partsByIndex = new Map<number, Set<C>>()

  /** A connection is added once, and has a higher id than the earlier ones. */
  add(connection: C): void {
    const index = Math.floor(connection.id / idsPerPart)
    this.partsByIndex.set(index, (this.partsByIndex.get(index) ?? new Set<C>()).add(connection))
    this.size++
  }

  delete(connection: C): void {
    const index = Math.floor(connection.id / idsPerPart)
    const part = this.partsByIndex.get(index)
    if (part?.delete(connection) !== true) return
    this.size--
    if (part.size === 0) this.partsByIndex.delete(index)
  }

  *[Symbol.iterator](): Generator<C> {
    for (const part of this.partsByIndex.values()) yield* part
  }
}
