/**
 * The system's buffers of sockets count against the limit of a container. A client that does not read can make its buffer grow to 4 MiB,
 * which the broker could neither see nor free. So the broker limits these buffers, and keeps the backlog of such a client in its own memory.
 */
import type { SocketLimits } from "@effectmq/runtime/memory/ClientRelief"
import { findIoctl, findSetsockopt } from "./cLibrary.js"

const [tcpLevel, tcpNotSentLowWater] = [6, 25]
const [socketLevel, socketReceiveBuffer, socketLinger] = [1, 8, 13]
/** The request `FIONREAD`, and the place for its answer. */
const [inputLengthRequest, inputLength] = [0x541b, Int32Array.of(0)]
const lingerForNoTime = Int32Array.of(1, 0)

/** The system writes whole segments, so it takes up to this much beyond the limit. */
const segmentBytesMax = 64 * 1024
const unsentBytesMax = 4 * 1024 * 1024
/**
 * The input buffer of a fast sender grows to megabytes, and fills when the broker slows it. Linux cannot bound that growth for one socket.
 * It can only fix the size, by default at no more than about 200 KiB, which slows distant senders. A larger node's share would exceed that.
 */
const fixedInputBelowBytes = 1024 * 1024 * 1024

const descriptorOf = (socket: { fd?: number; _handle?: { fd?: number } | null }): number => socket._handle?.fd ?? socket.fd ?? -1

/**
 * Output that is on its way to the client does not count against the limit. `nodeBytes` is the budget of all processes of the node together.
 * Returns undefined if the system cannot be asked.
 */
export const socketLimitsFor = (budgetBytes: number, nodeBytes = budgetBytes): SocketLimits | undefined => {
  const [setsockopt, ioctl] = [findSetsockopt(), findIoctl()]
  if (setsockopt === undefined || ioctl === undefined) return undefined
  const unsentBytes = Int32Array.of(Math.min(budgetBytes / 8192, unsentBytesMax))
  // The system doubles this figure.
  const inputBytes = Int32Array.of(Math.max(budgetBytes / 4096, segmentBytesMax))
  return {
    outputBytesMax: unsentBytes[0] + segmentBytesMax,

    limitBuffers: (socket) => {
      setsockopt(descriptorOf(socket), tcpLevel, tcpNotSentLowWater, unsentBytes, 4)
      if (nodeBytes < fixedInputBelowBytes) setsockopt(descriptorOf(socket), socketLevel, socketReceiveBuffer, inputBytes, 4)
    },
    inputBytesOf: (socket) => (ioctl(descriptorOf(socket), inputLengthRequest, inputLength) === 0 ? inputLength[0] : 0),
    discardOutput: (socket) => void setsockopt(descriptorOf(socket), socketLevel, socketLinger, lingerForNoTime, 8)
  }
}
