/**
 * Reads definitions from an image, and decodes each by its kind's Schema. Code outside `core/` gets these functions from `Definitions`.
 */
import type { Definition, DefinitionKind, DefinitionQuota } from "@effectmq/schemas/metadata/Definition"
import * as Schema from "effect/Schema"
import type { Image } from "./Image.js"

/** Decoded once: the object can key a `WeakMap` of what is derived from it. */
export interface Defined<A> {
  readonly tenant: string
  readonly name: string
  readonly revision: number
  readonly value: A
}

const decoded = new WeakMap<Definition, Defined<unknown>>()

/** Throws if the value does not fit: only `Definitions.put` writes values, so that is a bug. */
export const decode = <A>(kind: DefinitionKind<A>, stored: Definition): Defined<A> => {
  let known = decoded.get(stored)
  if (known === undefined) {
    const { name, revision, tenant, value } = stored
    known = { tenant, name, revision, value: Schema.decodeUnknownSync(kind.schema)(JSON.parse(value)) }
    decoded.set(stored, known)
  }
  return known as Defined<A>
}

export const get = <A>(image: Image, kind: DefinitionKind<A>, tenant: string, name: string): Defined<A> | undefined => {
  const stored = image.definitions.setOf(kind.kind, tenant).byName.get(name)
  return stored && decode(kind, stored)
}

/** Sorted by tenant and name; without `tenant`, those of all tenants. */
export const list = <A>(image: Image, kind: DefinitionKind<A>, tenant?: string): ReadonlyArray<Defined<A>> => {
  const tenants = tenant === undefined ? [...image.definitions.ofKind(kind.kind).keys()].sort() : [tenant]
  return tenants.flatMap((one) =>
    Array.from(image.definitions.setOf(kind.kind, one).byName.inOrder(), ([, stored]) => decode(kind, stored))
  )
}

/** Yields the definitions of one tenant by name, and decodes each only when it is read. It is for walks in steps. */
export function* each<A>(image: Image, kind: DefinitionKind<A>, tenant: string): Generator<Defined<A>> {
  for (const stored of image.definitions.setOf(kind.kind, tenant).byName.values()) yield decode(kind, stored)
}

export const count = (image: Image, { kind }: DefinitionQuota, tenant: string): number =>
  image.definitions.setOf(kind, tenant).byName.size
