/**
 * Finds the targets of `$ref` in a schema and in the schemas that were registered as its references [Core 2020-12, 8.2]. Nothing is fetched.
 */
import { InvalidSchema } from "../../ParsedSchema.js"
import { type Fields, isFields, own } from "../../payloads/values.js"
import { childrenOf } from "./drafts.js"

/** A document, or a subschema with an id of its own. References within it are relative to its address. */
export interface Resource {
  readonly root: unknown
  readonly address: string
  readonly anchors: Map<string, Fields>
  /** `$recursiveAnchor` has the empty name. */
  readonly dynamicAnchors: Map<string, Fields>
}

export interface Target {
  readonly schema: unknown
  readonly resource: Resource
  /** Set if the reference names a dynamic anchor. */
  readonly dynamicAnchor: string | undefined
}

/** The address of a schema without an id. Its levels keep names such as `../a.json` and `a.json` apart. */
const defaultAddress = "registry://schemas/1/2/3/4/5/6/7/8/"

const addressOf = (name: string, base: string): string => (URL.canParse(name, base) ? new URL(name, base).href : name)

const decoded = (text: string): string => {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

export class References {
  readonly root: Resource
  hasDynamicAnchors = false
  private readonly resourcesByAddress = new Map<string, Resource>()
  private readonly resourcesByRoot = new Map<unknown, Resource>()

  /** `ignoresBesideRef`: an id beside `$ref` does not count. */
  constructor(
    root: unknown,
    dependencies: ReadonlyMap<string, unknown>,
    private readonly idKeyword: "id" | "$id",
    private readonly ignoresBesideRef: boolean
  ) {
    this.root = this.addDocument(root, defaultAddress)
    for (const [name, document] of dependencies) this.addDocument(document, addressOf(name.split("#")[0], defaultAddress))
  }

  /** The resource of a subschema that is directly within `outer`. */
  resourceOf(schema: unknown, outer: Resource): Resource {
    return (isFields(schema) ? this.resourcesByRoot.get(schema) : undefined) ?? outer
  }

  /** Throws `InvalidSchema`. */
  resolve(reference: string, from: Resource): Target {
    // Some tools write `#/` for the root.
    const [name, fragment = ""] = reference.replace(/#\/$/, "").split("#")
    const named = (base: string) => this.resourcesByAddress.get(addressOf(name, base))
    let resource = name === "" ? from : (named(from.address) ?? named(defaultAddress))
    const isPointer = fragment === "" || fragment.startsWith("/")
    const dynamicAnchor = resource?.dynamicAnchors.has(fragment) === true ? fragment : undefined
    let schema = isPointer ? resource?.root : resource?.anchors.get(decoded(fragment))
    for (const step of isPointer ? fragment.split("/").slice(1) : []) {
      const key = decoded(step).replaceAll("~1", "/").replaceAll("~0", "~")
      schema = typeof schema === "object" && schema !== null ? own(schema as Fields, key) : undefined
      resource &&= this.resourceOf(schema, resource)
    }
    if (resource === undefined || (!isFields(schema) && typeof schema !== "boolean")) {
      throw new InvalidSchema(`can't resolve reference ${reference.slice(0, 300)}`)
    }
    return { schema, resource, dynamicAnchor }
  }

  private addDocument(document: unknown, address: string): Resource {
    const id = isFields(document) ? this.idOf(document)[0] : ""
    const resource = this.addResource(document, id === "" ? address : addressOf(id, defaultAddress))
    if (!this.resourcesByAddress.has(address)) this.resourcesByAddress.set(address, resource)
    this.index(document, resource)
    return resource
  }

  private addResource(root: unknown, address: string): Resource {
    const resource: Resource = { root, address, anchors: new Map(), dynamicAnchors: new Map() }
    if (!this.resourcesByAddress.has(address)) this.resourcesByAddress.set(address, resource)
    this.resourcesByRoot.set(root, resource)
    return resource
  }

  /** Up to draft 7, an anchor is written as the fragment of an id. */
  private idOf(node: Fields): readonly [name: string, anchor?: string] {
    const id = node[this.idKeyword]
    return typeof id === "string" ? (id.split("#") as [string, string?]) : [""]
  }

  private index(node: unknown, outer: Resource): void {
    if (!isFields(node)) return
    const isRoot = node === outer.root
    const [name, idAnchor] = !isRoot && this.ignoresBesideRef && typeof node["$ref"] === "string" ? [""] : this.idOf(node)
    const resource = isRoot || name === "" ? outer : this.addResource(node, addressOf(name, outer.address))
    const dynamicAnchor = node["$recursiveAnchor"] === true && node === resource.root ? "" : node["$dynamicAnchor"]
    for (const anchor of [idAnchor, node["$anchor"], dynamicAnchor]) {
      if (typeof anchor === "string") resource.anchors.set(anchor, node)
    }
    if (typeof dynamicAnchor === "string") {
      resource.dynamicAnchors.set(dynamicAnchor, node)
      this.hasDynamicAnchors = true
    }
    for (const child of childrenOf(node)) this.index(child, resource)
  }
}
