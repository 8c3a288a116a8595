/**
 * The batches that are stored in the log and not merged yet. Each of their runs takes memory, and lengthens a takeover.
 */
import { type Run, runBytes } from "../../../objects/Run.js"

/** The limit on runs, which matters where batches are very small. They take about 100 MiB of memory. */
const runsMax = 1_000_000

export class Backlog {
  bytes = 0
  runCount = 0
  objectCount = 0

  addRun(run: Run): void {
    this.bytes += runBytes(run)
    this.runCount++
  }

  addObject(bytes: number, runCount: number): void {
    this.bytes += bytes
    this.runCount += runCount
    this.objectCount++
  }

  /** The share of its limit that the backlog has reached. Writers are slowed from 1, and refused from 2. */
  load(bytesMax: number): number {
    return Math.max(this.bytes / bytesMax, this.runCount / runsMax)
  }
}
