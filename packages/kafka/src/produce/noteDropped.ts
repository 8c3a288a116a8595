/** Counts and logs Produce requests that were not stored completely, if their producer uses acks=0 and so will not repeat them. */
import type { Call } from "../requests/Api.js"

export const noteDropped = (call: Pick<Call, "log" | "session">, requests: number): void => {
  const { clientId, droppedRequests } = call.session
  if (droppedRequests === undefined || requests === 0) return
  droppedRequests.value += requests
  call.log("warn", "dropped records of a Kafka producer with acks=0", { clientId, requests })
}
