/**
 * Topics in S3 beside the bare client library, over a server in memory on the other core.
 */
import { fileURLToPath } from "node:url"
import { freePort, start, stop, untilAccepts } from "../processes.mjs"

const [ourCore, serverCore] = [0, 1]
const here = (path) => fileURLToPath(new URL(path, import.meta.url))

const measure =
  (load) =>
  async ({ seconds }) => {
    const port = await freePort()
    const server = start(serverCore, process.execPath, [here("s3Server.mjs"), String(port)])
    try {
      await untilAccepts(server, port)
      const timing = { warmUpMs: 2000, durationMs: seconds * 1000 }
      const wish = JSON.stringify({ port, recordBytes: 1024, recordsPerBatch: 16, ...timing, ...load })
      const child = start(ourCore, process.execPath, [here("s3Load.mjs"), wish])
      const how = await child.ended
      if (how !== 0) throw new Error(`the load failed (${how}): ${child.errors}`)
      return JSON.parse(child.output)
    } finally {
      await stop(server)
    }
  }

export const s3Cases = {
  "s3-append": {
    what: "MiB a second of 1 KiB records from 100 producers, 16 a batch: engine s3 beside bare puts of 8 MiB",
    goal: 0.6,
    both: measure({ kind: "append", producers: 100, window: 24 })
  },
  "s3-read": {
    what: "MiB a second of a cold read of 1 GiB: engine s3 beside bare ranged gets of 4 MiB, 4 at once",
    goal: 0.6,
    both: measure({ kind: "read", readBytes: 1024 * 1024 * 1024 })
  }
}
