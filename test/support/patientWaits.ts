/**
 * Gives `vi.waitFor` and `vi.waitUntil` the default limit that `expect.poll` has here. Vitest has no setting for it, and its one second is
 * too short for a busy machine.
 */
import { vi } from "vitest"

type Options = Parameters<typeof vi.waitFor>[1]

const withLimit = (options: Options): Options => (typeof options === "number" ? options : { timeout: 30_000, ...options })

// This file runs again for each test file of a process.
const isInstalled = Symbol.for("effectmq/patientWaits")
if (!(isInstalled in vi)) {
  const { waitFor, waitUntil } = vi
  vi.waitFor = (check, options) => waitFor(check, withLimit(options))
  vi.waitUntil = (check, options) => waitUntil(check, withLimit(options))
  Object.assign(vi, { [isInstalled]: true })
}
