/**
 * A team's HTTP service for logins and rights, on loopback. It records its requests, and a test decides its answers.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"

export type Fields = Readonly<Record<string, string>>

/** A number is a status without a body, and an object is sent as JSON. */
export type Reply = string | number | object

export const startAuthService = async (answer: (path: string, fields: Fields) => Reply | Promise<Reply>) => {
  const requests: Array<Fields> = []
  const server = createServer(async (request, response) => {
    const { pathname, search } = new URL(request.url ?? "", "http://127.0.0.1")
    const body = await text(request)
    const isJson = request.headers["content-type"] === "application/json"
    const fields: Fields = isJson ? JSON.parse(body) : Object.fromEntries(new URLSearchParams(body || search))
    requests.push({ path: pathname, ...fields })
    const reply = await answer(pathname, fields)
    if (typeof reply === "number") response.writeHead(reply).end()
    else if (typeof reply === "string") response.end(reply)
    else response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(reply))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const rabbitSettings = Object.fromEntries(
    ["user", "vhost", "resource", "topic"].map((name) => [`auth.http.${name}Url`, `${url}/${name}`])
  )
  return { url, requests, rabbitSettings, stop: () => server.close().closeAllConnections() }
}

/** In RabbitMQ's format: each user has the password `right`, and every name and key that contains `secret` is denied. */
export const rabbitAnswer = (path: string, { name = "", password, routing_key: key = "", vhost }: Fields): string => {
  if (path === "/user") return password === "right" ? "allow monitoring" : "deny wrong password"
  return [name, key, vhost].join().includes("secret") ? "deny" : "allow"
}
