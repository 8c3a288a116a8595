/**
 * Remembers the exchanges and routing keys of the latest messages that have reached no queue on this node. It keeps no payloads.
 */
import type { AmqpUnroutable } from "@effectmq/schemas/admin/AmqpDetails"
import { Cache } from "@effectmq/runtime/caches/Cache"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { replyAddress } from "./replies.js"

type Entry = AmqpUnroutable & { readonly routingKey: string }

/** The counters of a server identify it among those of one process. */
interface Server {
  readonly counters: object
}

interface Publisher {
  readonly tenant: string | undefined
  readonly clientId: string
  readonly user: string | undefined
}

export const routesPerTenantMax = 100
const nameLengthMax = 255
const entryBytes = 2048
const limits = { bytesMax: 8 * 1024 * 1024, idleMs: 3_600_000 }

/** The entries of a tenant are in the order of their last message. */
const tenantsByServer = new WeakMap<object, Cache<string, Map<string, Entry>>>()

export const noteUnroutable = (
  { counters }: Server,
  { clientId, tenant, user }: Publisher,
  exchange: string,
  key: string
): void => {
  if (tenant === undefined) return
  let tenants = tenantsByServer.get(counters)
  if (tenants === undefined) tenantsByServer.set(counters, (tenants = new Cache(limits)))
  const entries = tenants.get(tenant) ?? new Map<string, Entry>()
  // The rest of a reply address is a secret of its consumer.
  const routingKey = key.startsWith(replyAddress) ? replyAddress : key
  const id = `${exchange.length} ${exchange}${routingKey}`
  const count = (entries.get(id)?.count ?? 0) + 1
  const isNew = !entries.delete(id)
  entries.set(id, {
    exchange,
    routingKey,
    count,
    lastAtMs: agreedNowMs(),
    clientId: ownPrefix(clientId, nameLengthMax),
    user: user && ownPrefix(user, nameLengthMax)
  })
  if (entries.size > routesPerTenantMax) entries.delete(entries.keys().next().value as string)
  else if (isNew) tenants.set(tenant, entries, entries.size * entryBytes)
}

interface Connection {
  readonly context: Server
  readonly opened: { readonly tenant?: string } | undefined
  readonly clientId: string
  readonly username: string | undefined
}

export const noteUnroutableOf = ({ clientId, context, opened, username }: Connection, exchange: string, key: string): void =>
  noteUnroutable(context, { tenant: opened?.tenant, clientId, user: username }, exchange, key)

/** The newest comes first. */
export const unroutableIn = ({ counters }: Server, tenant: string): ReadonlyArray<Entry> =>
  [...(tenantsByServer.get(counters)?.get(tenant)?.values() ?? [])].reverse()
