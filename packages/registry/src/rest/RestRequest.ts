/**
 * One request to Confluent's API: what it names, and the checks of its caller's rights. Methods throw `RegistryError`.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import { SchemaReference, SchemaType } from "@effectmq/schemas/metadata/Registry"
import type { Json } from "@effectmq/schemas/json/StableJson"
import * as Schema from "effect/Schema"
import { refusal } from "../RegistryError.js"
import { SubjectCatalog } from "../subjects/SubjectCatalog.js"
import type { SchemaInput } from "../subjects/registration.js"
import { type Fields, isFields } from "../payloads/values.js"
import type { Caller } from "./Caller.js"

const isType = Schema.is(SchemaType)
const areReferences = Schema.is(Schema.Array(SchemaReference))

/** Clients write null, 0 or -1 for a number that they leave out. */
const numberOf = (value: unknown): number | undefined => (typeof value === "number" && value > 0 ? value : undefined)

/** And null or an empty object for what they have none of. */
const contractOf = (value: unknown): Json | undefined =>
  isFields(value) &&
  Object.values(value).some((part) => part !== null && (typeof part !== "object" || Object.keys(part).length > 0))
    ? (value as Json)
    : undefined

export class RestRequest {
  constructor(
    readonly tenant: string,
    readonly caller: Caller,
    /** The variable parts of the path, decoded. */
    readonly parts: ReadonlyArray<string>,
    readonly query: URLSearchParams,
    readonly body: Fields,
    private readonly image: () => Image
  ) {}

  /** As it is now. */
  get catalog(): SubjectCatalog {
    return new SubjectCatalog(this.image(), this.tenant)
  }

  flag(name: string): boolean {
    return this.query.get(name)?.toLowerCase() === "true"
  }

  /** By `offset` and `limit`. */
  page<A>(items: ReadonlyArray<A>): ReadonlyArray<A> {
    const [offset, limit] = ["offset", "limit"].map((name) => numberOf(Number(this.query.get(name))))
    return items.slice(offset ?? 0).slice(0, limit)
  }

  /** The first part of the path, which the caller may read. */
  readable(subject = this.parts[0]): string {
    if (!this.caller.mayRead(subject)) throw refusal("Forbidden", `Not authorized to read the subject ${subject}.`)
    return subject
  }

  managed(subject: string | undefined): void {
    if (this.caller.mayManage(subject)) return
    throw refusal(
      "Forbidden",
      `This requires the role operator, or a rule with the operation alter for $schemas/${subject ?? "#"}.`
    )
  }

  /** Whoever could loosen a bound subject could publish anything, so that takes more. */
  changeable(catalog: SubjectCatalog, subject: string | undefined): void {
    if (subject === undefined || catalog.bindings(subject).length > 0) this.managed(subject)
    else if (!this.caller.mayWrite(subject)) throw refusal("Forbidden", `Not authorized to write the subject ${subject}.`)
  }

  input(): SchemaInput {
    const { body } = this
    const { schema } = body
    const [type, references] = [body["schemaType"] ?? "AVRO", body["references"] ?? []]
    if (typeof schema !== "string") throw refusal("InvalidSchema", "Invalid schema: the request has no text under `schema`.")
    if (!isType(type)) throw refusal("InvalidSchema", "Invalid schema: schemaType is AVRO, PROTOBUF or JSON.")
    if (!areReferences(references))
      throw refusal("InvalidSchema", "Invalid schema: a reference has a name, a subject and a version.")
    for (const { subject } of references) this.readable(subject)
    return {
      type,
      schema,
      references,
      metadata: contractOf(body["metadata"]),
      ruleSet: contractOf(body["ruleSet"]),
      normalize: this.flag("normalize") || undefined,
      id: numberOf(body["id"]),
      version: numberOf(body["version"])
    }
  }
}
