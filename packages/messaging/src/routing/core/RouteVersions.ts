/**
 * Says which cached routes a changed wildcard filter makes obsolete.
 *
 * A filter whose first two levels have no wildcard, such as `devices/17/#`, concerns only topics that begin with those levels. The levels
 * are hashed to a bucket, so a fleet that subscribes does not empty the cache for all other topics.
 * A topic with a dot can also match a binding key, whatever its levels are. `bucketCount` is added to its bucket to say so.
 */
const bucketCount = 1024
const [slash, plus, hashSign] = [0x2f, 0x2b, 0x23]
const everyBucket = -1

/** The bucket of a topic or filter, or `everyBucket` if one of its first two levels has a wildcard. */
const bucketOrEvery = (text: string): number => {
  let hash = 0x811c9dc5
  for (let at = 0, levels = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === plus || code === hashSign) return everyBucket
    if (code === slash && ++levels === 2) break
    hash = Math.imul(hash ^ code, 0x01000193)
  }
  return (hash >>> 8) % bucketCount
}

/** A topic that contains a wildcard character in these levels is matched by no filter with a bucket, so any bucket suits it. */
export const bucketOf = (topic: string): number => Math.max(0, bucketOrEvery(topic)) + (topic.includes(".") ? bucketCount : 0)

export class RouteVersions {
  private common = 0
  private ofKeys = 0
  /** Allocated when the first filter with a bucket changes. */
  private byBucket: Float64Array | undefined = undefined

  /** Rises with every change that may concern a topic of the bucket. */
  of(bucket: number): number {
    const common = bucket < bucketCount ? this.common : this.common + this.ofKeys
    return this.byBucket === undefined ? common : common + (this.byBucket[bucket % bucketCount] as number)
  }

  keysChanged(): void {
    this.ofKeys++
  }

  allChanged(): void {
    this.common++
  }

  filterChanged(filter: string): void {
    const bucket = bucketOrEvery(filter)
    if (bucket === everyBucket) this.allChanged()
    else (this.byBucket ??= new Float64Array(bucketCount))[bucket]++
  }
}
