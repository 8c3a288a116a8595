/**
 * A virtual host is a tenant, and back: `/` is the tenant `default`. Names that are good for both are the same; in the others each byte
 * that a tenant's name cannot have is `_` and two capital hex digits: `a/b` is `a_2Fb`.
 */
const escaped = /_([0-9A-F]{2})/g

const escapeByte = (byte: number): string => `_${byte.toString(16).toUpperCase().padStart(2, "0")}`

export const tenantOfHost = (host: string, defaultTenant: string): string => {
  if (host === "/") return defaultTenant
  // What would be read as something else is escaped too.
  const name = host.replace(/[^A-Za-z0-9._-]|_(?=[0-9A-F]{2})/gu, (character) =>
    [...Buffer.from(character)].map(escapeByte).join("")
  )
  return name === defaultTenant ? escapeByte(name.charCodeAt(0)) + name.slice(1) : name
}

export const hostOfTenant = (tenant: string, defaultTenant: string): string => {
  if (tenant === defaultTenant) return "/"
  const bytes = tenant.replace(escaped, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  const host = Buffer.from(bytes, "latin1").toString("utf8")
  // A tenant that was not named after a host has its own name.
  return tenantOfHost(host, defaultTenant) === tenant ? host : tenant
}
