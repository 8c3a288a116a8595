/**
 * The certificate authorities of a tenant.
 */
import * as Effect from "effect/Effect"
import { type Kind, named, planObjects } from "../Kind.js"

/** The encoded bytes, whatever the line ends and the text around them are. */
const contentOf = (pem: string): string =>
  Array.from(pem.matchAll(/-----BEGIN [^-]+-----([^-]+)-----END/g), ([, text]) => text.replace(/\s/g, "")).join()

export const authorities: Kind = {
  section: "authorities",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /authorities", { query }), (all) => ({
      authorities: Object.fromEntries(all.map(({ certificate, name }) => [name, { certificate }]))
    })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const put = (name: string, body: { readonly certificate: string }) => () =>
      admin("PUT /authorities/:name", { params: { name }, query, body })
    const stored = Effect.map(admin("GET /authorities", { query }), named)
    return planObjects(scope, {
      kind: "authority",
      wanted: Object.entries(entry.authorities ?? {}),
      stored,
      create: (name, wanted) => ({ run: put(name, wanted) }),
      change: (name, wanted, present) =>
        contentOf(wanted.certificate) === contentOf(present.certificate)
          ? undefined
          : { details: "certificate", run: put(name, wanted) },
      remove: (name) => () => admin("DELETE /authorities/:name", { params: { name }, query })
    })
  }
}
