/**
 * Runs the bundled command with the code that an earlier run has compiled. A broker stores that code once it serves or is stopped,
 * and any other command when it ends. This module must not load anything of the broker.
 */
import { channel } from "node:diagnostics_channel"
import { readFileSync, statSync } from "node:fs"
import { createRequire } from "node:module"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { cachedDataVersionTag } from "node:v8"
import { Script } from "node:vm"
import { attempt, CodeCache } from "./CodeCache.js"

const compiled = channel("effectmq:compiled")

export const runScript = (url: URL, buildId: string): void => {
  const filename = fileURLToPath(url)
  const isBroker = process.argv[2] === "start"
  // The tag covers the version of V8, its flags and the features of the processor.
  const tag = attempt(cachedDataVersionTag)
  const cache = tag === undefined ? undefined : CodeCache.open()
  // V8 compares only the length of the source, so the name must change when the script is patched. Hashing it would slow every start.
  const { ctimeNs, ino } = statSync(filename, { bigint: true })
  const name = [isBroker ? "broker" : "command", buildId, ino, ctimeNs, process.version, process.arch, tag].join("-")
  const cachedData = cache?.read(name)
  const script = new Script(readFileSync(filename, "latin1"), { filename, ...(cachedData && { cachedData }) })
  if (cache !== undefined && script.cachedDataRejected !== false) {
    const store = () => {
      compiled.unsubscribe(store)
      attempt(() => cachedDataVersionTag() === tag && cache.write(name, script.createCachedData()))
    }
    if (isBroker) compiled.subscribe(store)
    else process.once("exit", store)
  }
  script.runInThisContext()(createRequire(url), url.href, fileURLToPath(new URL(".", url)))
}
