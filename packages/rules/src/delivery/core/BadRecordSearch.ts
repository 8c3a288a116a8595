/**
 * Chooses how many of the remaining records to send next, when a target refuses a whole request because of one record.
 *
 * One bad record among n costs about log2(n) + 3 requests, because records that are known to include a bad one are halved without being
 * sent together again. If all are bad, each costs one request, because the size follows the distance between the last two bad records.
 */
export class BadRecordSearch {
  /** This many of the first remaining records include a bad one. */
  private suspectCount = 0
  /** The size of a request while there are no suspects. */
  private stride = Number.POSITIVE_INFINITY
  /** The records since the last bad one. */
  private distance = Number.POSITIVE_INFINITY

  /** Among `sizeMin` records, the sink finds the bad ones by itself. */
  constructor(private readonly sizeMin: number) {}

  get size(): number {
    return Math.max(this.sizeMin, this.suspectCount > 0 ? Math.ceil(this.suspectCount / 2) : this.stride)
  }

  /** The target has refused the first `count` remaining records as a whole. */
  suspect(count: number): void {
    this.suspectCount = count
  }

  /** The first `count` remaining records are dealt with. */
  passed(count: number, hasBadRecord: boolean): void {
    if (count === 0) return
    if (hasBadRecord) {
      this.stride = this.distance
      this.distance = this.suspectCount = 0
      return
    }
    if (this.suspectCount === 0) this.stride = 2 * Math.max(this.stride, count)
    this.suspectCount = Math.max(0, this.suspectCount - count)
    this.distance += count
  }
}
