/**
 * Keys of alarms: above which figures an operator is told.
 */
import { integer } from "./Key.js"

export const alarmKeys = {
  "alarms.memoryPercent": integer({
    fallback: 80,
    min: 1,
    max: 100,
    unit: "percent",
    doc: "Alarm threshold for the broker's used memory, as a share of its budget."
  }),
  "alarms.eventLoopDelayMs": integer({
    fallback: 200,
    min: 1,
    max: 60_000,
    unit: "ms",
    doc: "Alarm threshold for event loop delay (99th percentile over ten seconds)."
  }),
  "alarms.walSyncMs": integer({
    fallback: 250,
    min: 1,
    max: 60_000,
    unit: "ms",
    doc: "Alarm threshold for the mean sync time of the write-ahead log."
  }),
  "alarms.nearLimitPercent": integer({
    fallback: 90,
    min: 1,
    max: 100,
    unit: "percent",
    doc: "Alarm threshold as a share of a limit: connections, persistent sessions, and the number or bytes of retained or delayed messages."
  })
}
