/**
 * Changes a group of the directory that `test/support/LdapServer.ts` starts.
 */
import { readFileSync } from "node:fs"
import { Attribute, Change, Client } from "ldapts"

const suffix = "dc=example,dc=com"

export const setMembers = async (
  server: { readonly tlsUrl: string; readonly certificates: { readonly caFile: string } },
  group: string,
  users: ReadonlyArray<string>
): Promise<void> => {
  const client = new Client({ url: server.tlsUrl, tlsOptions: { ca: readFileSync(server.certificates.caFile) } })
  try {
    await client.bind(`cn=broker,${suffix}`, "broker-secret")
    const modification = new Attribute({ type: "member", values: users.map((user) => `uid=${user},ou=people,${suffix}`) })
    await client.modify(`cn=${group},ou=groups,${suffix}`, new Change({ operation: "replace", modification }))
  } finally {
    await client.unbind()
  }
}
