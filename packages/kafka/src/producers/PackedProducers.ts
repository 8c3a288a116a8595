/**
 * The encodings of producers as Latin-1 texts, in the order in which they were added.
 *
 * The texts are scattered over the heap, so joining 200,000 of them takes most of a turn. They are therefore kept in blocks, and a snapshot
 * joins only the blocks that have changed since the last one.
 */

const textsPerBlock = 128

export class PackedBlock {
  readonly textsById = new Map<number, string>()
  /** No batch of its producers is behind this offset. */
  offsetMax = -1
  /** All texts, unless they have changed since they were joined. */
  joined: string | undefined

  join(): string {
    return (this.joined ??= [...this.textsById.values()].join(""))
  }
}

export class PackedProducers {
  /** The oldest first. None is empty. */
  readonly blocks = new Set<PackedBlock>()
  private readonly blocksById = new Map<number, PackedBlock>()
  private newest: PackedBlock | undefined
  sizeBytes = 0

  get size(): number {
    return this.blocksById.size
  }

  has(producerId: number): boolean {
    return this.blocksById.has(producerId)
  }

  get(producerId: number): string | undefined {
    return this.blocksById.get(producerId)?.textsById.get(producerId)
  }

  /** A known producer keeps its place in the order. */
  set(producerId: number, text: string, lastOffset: number): void {
    const block = this.blocksById.get(producerId) ?? this.placeOf(producerId)
    this.sizeBytes += text.length - (block.textsById.get(producerId)?.length ?? 0)
    block.textsById.set(producerId, text)
    block.offsetMax = Math.max(block.offsetMax, lastOffset)
    block.joined = undefined
  }

  delete(producerId: number): void {
    const block = this.blocksById.get(producerId)
    if (block === undefined) return
    this.sizeBytes -= block.textsById.get(producerId)?.length ?? 0
    this.blocksById.delete(producerId)
    block.textsById.delete(producerId)
    block.joined = undefined
    if (block.textsById.size > 0) return
    this.blocks.delete(block)
    if (block === this.newest) this.newest = undefined
  }

  *keys(): Generator<number> {
    for (const { textsById } of this.blocks) yield* textsById.keys()
  }

  *values(): Generator<string> {
    for (const { textsById } of this.blocks) yield* textsById.values()
  }

  /** Unites neighbours that fit into one block, since producers that write again leave theirs, and joins the changed blocks. */
  *joinInSteps(): Generator<void> {
    let previous: PackedBlock | undefined
    for (const block of [...this.blocks]) {
      if (!this.blocks.has(block)) continue
      if (
        previous !== undefined &&
        this.blocks.has(previous) &&
        previous.textsById.size + block.textsById.size <= textsPerBlock
      ) {
        this.moveAll(block, previous)
        yield
      } else previous = block
    }
    for (const block of [...this.blocks]) {
      if (block.joined !== undefined) continue
      block.join()
      yield
    }
  }

  private moveAll(from: PackedBlock, to: PackedBlock): void {
    for (const [producerId, text] of from.textsById) {
      to.textsById.set(producerId, text)
      this.blocksById.set(producerId, to)
    }
    to.offsetMax = Math.max(to.offsetMax, from.offsetMax)
    to.joined = undefined
    // A paused iteration may be within this block, and must not continue with texts that are no longer updated.
    from.textsById.clear()
    this.blocks.delete(from)
    if (from === this.newest) this.newest = to
  }

  private placeOf(producerId: number): PackedBlock {
    if (this.newest === undefined || this.newest.textsById.size >= textsPerBlock) {
      this.newest = new PackedBlock()
      this.blocks.add(this.newest)
    }
    this.blocksById.set(producerId, this.newest)
    return this.newest
  }
}
