/**
 * An HTTP client that keeps its connections, and a server that receives the broker's requests.
 */
import { once } from "node:events"
import { Agent, createServer, request as send } from "node:http"
import { buffer } from "node:stream/consumers"
import { freePort } from "../../processes.mjs"

/** It closes an idle connection well before the server does, so that no request meets a connection that is just being closed. */
const agent = new Agent({ keepAlive: true, timeout: 2000 })
const headers = { "content-type": "application/json" }

/** Sends `body` as JSON. It fails unless the answer's status is one of success. */
export const request = async (port: number, method: string, path: string, body?: unknown): Promise<Buffer> => {
  const sent = send({ agent, host: "127.0.0.1", port, method, path, headers }).end(JSON.stringify(body))
  const [answer] = await once(sent, "response")
  const bytes = await buffer(answer)
  if (answer.statusCode >= 300) throw new Error(`${method} ${path}: ${answer.statusCode} ${bytes.subarray(0, 300)}`)
  return bytes
}

/** Answers each request with the text that `onBody` returns. Resolves with the port. */
export const serve = async (
  owner: { onClose(close: () => unknown): void },
  onBody: (body: Buffer) => string | void
): Promise<number> => {
  const port = await freePort()
  const server = createServer((incoming, answer) => {
    buffer(incoming).then(
      (body) => answer.end(onBody(body) ?? ""),
      () => answer.destroy()
    )
  })
  await once(server.listen(port, "127.0.0.1"), "listening")
  owner.onClose(() => server.close().closeAllConnections())
  return port
}
