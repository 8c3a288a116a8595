/**
 * Lets a background job give way while the process is busy, as it is during a start or a takeover. The job asks after each of its rests, and
 * rests again if the answer is no. A process that stays busy slows the job down, but cannot stop it.
 */
import { performance } from "node:perf_hooks"

const busyUtilization = 0.8
const restsMax = 10
const ampleRoomBytesMin = 64 * 1024 * 1024

export class SpareTime {
  private last = performance.eventLoopUtilization()
  private restCount = 0

  /** A job that leads to retention passes the room on its disk. It does not give way while that is short. */
  allowsStep(roomBytes = Number.POSITIVE_INFINITY): boolean {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, this.last)
    this.last = now
    if (utilization > busyUtilization && roomBytes >= ampleRoomBytesMin && ++this.restCount < restsMax) return false
    this.restCount = 0
    return true
  }
}
