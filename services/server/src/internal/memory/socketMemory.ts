/**
 * The system's buffers of sockets count against the limit of a container. A client that does not read can make its buffer grow to 4 MiB,
 * which the broker could neither see nor free. So the broker measures these buffers, and keeps the backlog of such a client in its own memory.
 */
import { readFileSync } from "node:fs"
import type { SocketLimits } from "@effectmq/runtime/memory/ProcessMemory"
import { findSetsockopt } from "./cLibrary.js"

const [tcpLevel, tcpNotSentLowWater] = [6, 25]
const [socketLevel, socketLinger] = [1, 13]
const lingerForNoTime = Int32Array.of(1, 0)

/** The system writes whole segments, so it takes up to this much beyond the limit. */
const segmentBytesMax = 64 * 1024

const descriptorOf = (socket: { fd?: number; _handle?: { fd?: number } | null }): number => socket._handle?.fd ?? socket.fd ?? -1

/** Output that is on its way to the client does not count against the limit. Returns undefined if the system cannot be asked. */
export const socketLimitsFor = (budgetBytes: number): SocketLimits | undefined => {
  const setsockopt = findSetsockopt()
  if (setsockopt === undefined) return undefined
  const unsentBytes = Int32Array.of(Math.min(budgetBytes / 8192, 4 * 1024 * 1024))
  return {
    outputBytesMax: unsentBytes[0] + segmentBytesMax,
    limitOutput: (socket) => void setsockopt(descriptorOf(socket), tcpLevel, tcpNotSentLowWater, unsentBytes, 4),
    discardOutput: (socket) => void setsockopt(descriptorOf(socket), socketLevel, socketLinger, lingerForNoTime, 8)
  }
}

const textOf = (path: string): string | undefined => {
  try {
    return readFileSync(path, "latin1")
  } catch {
    return undefined
  }
}

/** Returns a function that reads the bytes of all sockets of this process's control group, or undefined if the system does not report them. */
export const findSocketCounter = (read = textOf): (() => number | undefined) | undefined => {
  const groups = read("/proc/self/cgroup") ?? ""
  const first = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1]
  const [root, group, file, pattern] =
    first === undefined
      ? ["/sys/fs/cgroup", /^0::(.*)$/m.exec(groups)?.[1] ?? "", "memory.stat", /^sock (\d+)$/m]
      : ["/sys/fs/cgroup/memory", first, "memory.kmem.tcp.usage_in_bytes", /^(\d+)$/m]
  const counterAt = (path: string) => () => {
    const digits = pattern.exec(read(path) ?? "")?.[1]
    return digits === undefined ? undefined : Number(digits)
  }
  // A container may see the host's name for its group, although only that group is mounted.
  return [`${root}${group}/${file}`, `${root}/${file}`].map(counterAt).find((counter) => counter() !== undefined)
}
