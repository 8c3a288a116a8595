/**
 * The memory of this process that a container's limit cannot reclaim: the pages that no file backs, and the buffers of sockets.
 */
import { readFileSync } from "node:fs"

const textOf = (path: string): string | undefined => {
  try {
    return readFileSync(path, "latin1")
  } catch {
    return undefined
  }
}

/** undefined where the system does not report it. */
export const anonymousResidentBytes = (): number | undefined => {
  const kibibytes = /^RssAnon:\s+(\d+) kB/m.exec(textOf("/proc/self/status") ?? "")?.[1]
  return kibibytes === undefined ? undefined : 1024 * Number(kibibytes)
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
