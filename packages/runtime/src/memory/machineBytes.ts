/**
 * The memory that this process may use: the lowest limit of its control group and of the groups above it, or else that of the machine.
 * Node reads only the process's own group, but Amazon ECS and the slices of systemd set the limit on a parent.
 *
 * The entry script loads this module before the broker, so it imports only Node's own modules.
 */
import { readFileSync } from "node:fs"
import { totalmem } from "node:os"
import process from "node:process"

const unlimited = Number.POSITIVE_INFINITY

const textOf = (path: string): string | undefined => {
  try {
    return readFileSync(path, "latin1")
  } catch {
    return undefined
  }
}

/** A group without a limit has the text `max`, or no file. */
const limitOf = (text: string | undefined): number => Number(text) || unlimited

export const controlGroupBytes = (read = textOf): number => {
  const groups = read("/proc/self/cgroup") ?? ""
  const firstVersion = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1]
  if (firstVersion !== undefined) {
    // A container may see the host's name for its group, although only that group is mounted.
    const statistics = read(`/sys/fs/cgroup/memory${firstVersion}/memory.stat`) ?? read("/sys/fs/cgroup/memory/memory.stat")
    return limitOf(/^hierarchical_memory_limit (\d+)$/m.exec(statistics ?? "")?.[1])
  }
  const names = (/^0::(.*)$/m.exec(groups)?.[1] ?? "").split("/").filter((name) => name !== "")
  const folders = Array.from({ length: names.length + 1 }, (_, depth) => ["/sys/fs/cgroup", ...names.slice(0, depth)].join("/"))
  return Math.min(...folders.flatMap((folder) => ["max", "high"].map((kind) => limitOf(read(`${folder}/memory.${kind}`)))))
}

/** It is read anew with each call, because a container can be resized while it runs. */
export const machineBytes = (): number => Math.min(totalmem(), process.constrainedMemory() || unlimited, controlGroupBytes())

export const isInContainer = (): boolean => machineBytes() < totalmem()
