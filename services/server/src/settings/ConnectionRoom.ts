/**
 * Each connection is an open file, and the system lets a process have so many: more clients are not let in than that leaves room for, or
 * they would take the files that the logs need.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"

/** Left to storage, other nodes and the admin API: a quarter, up to this. */
const othersMax = 4096

/** `openFiles`: undefined where the system sets no limit. */
export const connectionsPossible = (openFiles: number | undefined): number =>
  openFiles === undefined ? Number.POSITIVE_INFINITY : openFiles - Math.min(Math.ceil(openFiles / 4), othersMax)

/** A limit of open files that is enough for this many connections. */
export const openFilesNeeded = (connections: number): number => connections + othersMax

export const withRoom = (settings: Settings, possible: number): Settings =>
  settings["limits.connectionsMax"] <= possible ? settings : { ...settings, "limits.connectionsMax": possible }

/** What is to be said at the start; undefined where the system gives what the settings want. */
export const roomWarning = (settings: Settings, openFiles: number | undefined): string | undefined => {
  const possible = connectionsPossible(openFiles)
  const wanted = settings["limits.connectionsMax"]
  if (wanted <= possible) return undefined
  return `at most ${possible} connections, not the ${wanted} of limits.connectionsMax: the system lets this process have ${openFiles} files open (ulimit -n, LimitNOFILE)`
}
