/**
 * An Iceberg REST catalog on loopback, whose tables are in memory and whose namespaces all exist.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { json } from "node:stream/consumers"
import type { Table, TableChange } from "../../packages/rules/src/connectors/iceberg/core/Table.js"
import { changed, newTable } from "../../packages/rules/test/MemoryCatalog.js"

/** Returns its URL. */
export const startMemoryCatalog = async (owner: { onStop(stop: () => unknown): void }): Promise<string> => {
  const tablesByName = new Map<string, Table>()
  const server = createServer(async (request, response) => {
    const answer = (status: number, body: object) => response.writeHead(status).end(JSON.stringify(body))
    if (request.url === "/v1/config") return answer(200, { defaults: {}, overrides: {} })
    const name = /\/tables\/([^/?]+)/.exec(request.url ?? "")?.[1]
    if (name === undefined) {
      const definition = (await json(request)) as Parameters<typeof newTable>[0] & { readonly name: string }
      if (!tablesByName.has(definition.name)) tablesByName.set(definition.name, newTable(definition))
      return answer(200, {})
    }
    const change = request.method === "POST" ? ((await json(request)) as TableChange) : undefined
    const known = tablesByName.get(name)
    if (known === undefined) return answer(404, { error: { type: "NoSuchTableException", message: name } })
    const table = change === undefined ? known : changed(known, change)
    if (table === undefined) return answer(409, {})
    tablesByName.set(name, table)
    return answer(200, { metadata: { "format-version": 2, ...table } })
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  owner.onStop(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
