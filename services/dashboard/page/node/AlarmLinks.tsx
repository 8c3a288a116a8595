/**
 * Links from an alarm to the connectors, mirrors or nodes that it is about. An alarm names them only in its message.
 */
import type { AlarmSummary } from "@effectmq/schemas/admin/Alarms"
import { inTenant } from "../address.js"

type Link = readonly [label: string, href: string]

const linksOf = ({ message, name }: AlarmSummary): ReadonlyArray<Link> => {
  if (name === "connector-stalled") {
    return Array.from(message.matchAll(/(?:^|; )connector ([^\s/]+)\/([\w-]+) makes no progress/g), ([, tenant, connector]) => [
      `Connector ${connector}`,
      inTenant(tenant, `connectors/${connector}`)
    ])
  }
  const [, mirror, tenant = "default"] = /^(?:the )?mirror ([\w-]+)(?: in tenant ([^\s:]+))?/.exec(message) ?? []
  if (name.startsWith("mirror-") && mirror !== undefined) return [[`Mirror ${mirror}`, inTenant(tenant, `mirrors/${mirror}`)]]
  return /^(nodes|metadata|replicas|links|data)-/.test(name) ? [["Nodes", "#/nodes"]] : []
}

export const AlarmLinks = ({ of }: { readonly of: AlarmSummary }) => (
  <div class="acts links">
    {linksOf(of).map(([label, href]) => (
      <a key={href} href={href}>
        {label} →
      </a>
    ))}
  </div>
)
