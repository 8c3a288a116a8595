/**
 * When retained messages were removed. Without it, an older copy that a returning node sends would bring one back.
 *
 * Bounded in bytes; the oldest removals are forgotten first.
 */
/** While an older copy may still arrive, for example from a shard group that is offline. */
const bytesMax = 128 * 1024 * 1024
/** At other times. */
const usualBytesMax = 16 * 1024 * 1024
/** Many are forgotten at once, because a map is slow to find its first entry behind deleted ones. */
const stepBytes = 8 * 1024 * 1024
/** Of an entry, beside its topic. */
const entryBytes = 80

export class Removals {
  private readonly atMsByTopic = new Map<string, number>()
  private sizeBytes = 0

  atMs(topic: string): number | undefined {
    return this.atMsByTopic.get(topic)
  }

  entries(): IterableIterator<readonly [topic: string, atMs: number]> {
    return this.atMsByTopic.entries()
  }

  add(topic: string, atMs: number): void {
    const newestMs = Math.max(atMs, this.atMs(topic) ?? atMs)
    this.forget(topic)
    this.atMsByTopic.set(topic, newestMs)
    this.sizeBytes += entryBytes + topic.length
    if (this.sizeBytes > bytesMax) this.shrinkTo(bytesMax - stepBytes)
  }

  /** Takes one step towards the usual size, unless the removals are still needed. */
  trim(areNeeded: () => boolean): void {
    if (this.sizeBytes > usualBytesMax && !areNeeded()) this.shrinkTo(Math.max(usualBytesMax, this.sizeBytes - stepBytes))
  }

  private shrinkTo(sizeBytes: number): void {
    for (const oldest of this.atMsByTopic.keys()) {
      if (this.sizeBytes <= sizeBytes) return
      this.forget(oldest)
    }
  }

  forget(topic: string): void {
    if (this.atMsByTopic.delete(topic)) this.sizeBytes -= entryBytes + topic.length
  }
}
