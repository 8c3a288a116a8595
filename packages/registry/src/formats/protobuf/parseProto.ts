/**
 * A `.proto` file of proto2 or proto3 as a descriptor in its JSON form. Type names are left as they are written, and without their kind:
 * `linkProto` resolves them.
 */
import type { Enum, Field, MapField, NamespaceBase, ReflectionObject, Service, Type } from "protobufjs"
import { limits } from "../../limits.js"
import { InvalidSchema } from "../../ParsedSchema.js"
import { protoParser } from "../schemaLibraries.js"
import { checkNameLength, type Fields, schemaTooDeep } from "../../payloads/values.js"

const scalars = new Set(
  "double float int64 uint64 int32 fixed64 fixed32 bool string bytes uint32 sfixed32 sfixed64 sint32 sint64".split(" ")
)

export interface ParsedProto {
  readonly json: Fields
  /** Options in parentheses, which the descriptor lacks. */
  readonly customOptions: ReadonlyArray<string>
}

interface Block {
  readonly fullName: string
  /** Shared with its oneofs; all extensions share one. Absent in enums, services and options. */
  readonly fields: { count: number } | undefined
}

/** Refuses what protobufjs would take long for. It walks a message's fields for each new one, and all types for each extension and new type. */
class SizeCheck {
  private readonly blocks: Array<Block> = [{ fullName: "", fields: undefined }]
  private readonly extensions = { count: 0 }
  private types = 0
  private steps = 0

  /** `word` and `name`: the two tokens before. */
  take(word: string, name: string, token: string): void {
    const { blocks } = this
    const { fields, fullName } = blocks[blocks.length - 1]
    if (token === "{") {
      if (word === "message" || word === "enum") this.steps += this.extensions.count * this.types++
      const own = word === "extend" ? this.extensions : word === "oneof" ? fields : word === "message" ? { count: 0 } : undefined
      blocks.push({ fullName: `${fullName}.${name}`, fields: own })
    } else if (token === "}" && blocks.length > 1) blocks.pop()
    else if (token === ";" && word === "package") blocks[0] = { fullName: name, fields: undefined }
    else if (token === ";" && fields !== undefined) this.steps += fields.count++ + (fields === this.extensions ? this.types : 0)
    checkNameLength(blocks[blocks.length - 1].fullName)
    if (this.steps > limits.fieldPairsMax) throw new InvalidSchema("the messages have too many fields or extensions")
  }
}

/** What the parser does not report. */
const scan = (text: string, isNew: boolean) => {
  // In a string that is not closed, protobufjs searches to the end from each of them.
  if (isNew && (text.match(/\\["']/g)?.length ?? 0) > limits.escapedQuotesMax) {
    throw new InvalidSchema(`a schema has at most ${limits.escapedQuotesMax} escaped quotes`)
  }
  const tokens = protoParser().tokenize(text, false)
  const publicImports = new Set<string>()
  const last = ["", "", ""]
  const check = isNew ? new SizeCheck() : undefined
  let [depth, syntax] = [0, "proto2"]
  for (let token = tokens.next(); token !== null; token = tokens.next()) {
    if (token === "{" && ++depth > limits.schemaDepthMax) throw schemaTooDeep()
    if (token === "}") depth--
    check?.take(last[1], last[2], token)
    const before = depth === 0 ? `${last[0]} ${last[1]}` : ""
    if (before === "edition =") throw new InvalidSchema("editions are not supported: use proto2 or proto3")
    if (before === "syntax =") syntax = token
    if (before === "import public") publicImports.add(token)
    last.shift()
    last.push(token)
  }
  return { publicImports, syntax }
}

const typeOf = (name: string): Fields => (scalars.has(name) ? { type: `TYPE_${name.toUpperCase()}` } : { typeName: name })

export const entryNameOf = (field: string): string =>
  `${field.replace(/(?:^|_+)(.?)/g, (_, first: string) => first.toUpperCase())}Entry`

const rangesOf = (ranges: ReadonlyArray<unknown> | undefined, pastEnd: number) =>
  (ranges ?? []).filter((one): one is Array<number> => Array.isArray(one)).map(([start, end]) => ({ start, end: end + pastEnd }))

const namesOf = (ranges: ReadonlyArray<unknown> | undefined) => (ranges ?? []).filter((one) => typeof one === "string")

class Converter {
  readonly customOptions: Array<string> = []

  options(owner: string, given: Fields | undefined, isFile = false): Fields {
    const options: Fields = {}
    for (const [name, value] of Object.entries(given ?? {})) {
      if (name.startsWith("(")) this.customOptions.push(`${owner} ${name}=${JSON.stringify(value)}`)
      else if (isFile || ["deprecated", "packed", "allow_alias", "jstype"].includes(name)) options[name] = value
    }
    return options
  }

  members(namespace: NamespaceBase) {
    const { Enum, Field, Service, Type } = protoParser()
    const of = <A extends ReflectionObject>(Class: new (...given: Array<never>) => A) =>
      namespace.nestedArray.filter((one): one is A => one instanceof Class)
    return {
      messages: of(Type).map((type) => this.message(type)),
      enumType: of(Enum).map((one) => this.enum(one)),
      extension: of(Field).map((field) => ({ ...this.field(field), extendee: field.extend })),
      service: of(Service).map((service) => this.service(service))
    }
  }

  private field(field: Field): Fields {
    const { default: given, json_name: jsonName, proto3_optional: isOptional } = field.options ?? {}
    const { rule } = field as { readonly rule?: string }
    return {
      name: field.name,
      number: field.id,
      label: field.map ? "LABEL_REPEATED" : `LABEL_${(rule ?? "optional").toUpperCase()}`,
      ...typeOf(field.map ? entryNameOf(field.name) : field.type),
      ...(given !== undefined && { defaultValue: String(given).replace("Infinity", "inf").replace("NaN", "nan") }),
      ...(jsonName !== undefined && { jsonName }),
      ...(isOptional === true && { proto3Optional: true }),
      options: this.options(field.fullName, field.options)
    }
  }

  private message(type: Type): Fields {
    if ((type as { readonly group?: boolean }).group === true) throw new InvalidSchema(`the group ${type.name} is not supported`)
    const isSynthetic = (oneof: Type["oneofsArray"][number]) => oneof.fieldsArray[0]?.options?.["proto3_optional"] === true
    const oneofs = type.oneofsArray.toSorted((left, right) => Number(isSynthetic(left)) - Number(isSynthetic(right)))
    const fields = type.fieldsArray.filter(({ declaringField }) => declaringField === null)
    const entries = (fields.filter(({ map }) => map) as unknown as ReadonlyArray<MapField>).map((map) => ({
      name: entryNameOf(map.name),
      field: [
        { name: "key", number: 1, label: "LABEL_OPTIONAL", ...typeOf(map.keyType) },
        { name: "value", number: 2, label: "LABEL_OPTIONAL", ...typeOf(map.type) }
      ],
      options: { mapEntry: true }
    }))
    const { enumType, extension, messages } = this.members(type)
    return {
      name: type.name,
      field: fields.map((field) => ({ ...this.field(field), ...(field.partOf && { oneofIndex: oneofs.indexOf(field.partOf) }) })),
      oneofDecl: oneofs.map(({ name }) => ({ name })),
      nestedType: [...messages, ...entries],
      enumType,
      extension,
      extensionRange: rangesOf(type.extensions, 1),
      reservedRange: rangesOf(type.reserved, 1),
      reservedName: namesOf(type.reserved),
      options: this.options(type.fullName, type.options)
    }
  }

  private enum({ fullName, name, options, reserved, values, valuesOptions }: Enum): Fields {
    const value = Object.entries(values).map(([one, number]) => ({
      name: one,
      number,
      options: this.options(`${fullName}.${one}`, valuesOptions?.[one])
    }))
    return {
      name,
      value,
      reservedRange: rangesOf(reserved, 0),
      reservedName: namesOf(reserved),
      options: this.options(fullName, options)
    }
  }

  private service({ methodsArray, name }: Service): Fields {
    const method = methodsArray.map((one) => ({
      name: one.name,
      inputType: one.requestType,
      outputType: one.responseType,
      clientStreaming: one.requestStream === true,
      serverStreaming: one.responseStream === true
    }))
    return { name, method }
  }
}

export const parseProto = (text: string, isNew: boolean): ParsedProto => {
  const { publicImports, syntax } = scan(text, isNew)
  const parsed = protoParser().parse(text, { keepCase: true })
  const namespace = parsed.package === undefined ? parsed.root : parsed.root.define(parsed.package)
  const converter = new Converter()
  const { messages, ...members } = converter.members(namespace)
  const dependency = [...(parsed.imports ?? []), ...(parsed.weakImports ?? [])]
  const json = {
    syntax,
    package: parsed.package ?? "",
    dependency,
    publicDependency: dependency.flatMap((name, at) => (publicImports.has(name) ? [at] : [])),
    messageType: messages,
    ...members,
    options: converter.options("", { ...parsed.root.options, ...namespace.options }, true)
  }
  return { json, customOptions: converter.customOptions }
}
