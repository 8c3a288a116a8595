/**
 * Makes descriptors of Protobuf schemas, given as text or as a descriptor in base64, and links them with their imports.
 */
import type { DescFile, JsonObject } from "@bufbuild/protobuf"
import type { DescriptorProto, FieldDescriptorProto, FileDescriptorProto } from "@bufbuild/protobuf/wkt"
import { limits } from "../../limits.js"
import { InvalidSchema, type SchemaSource, type SchemaText } from "../../ParsedSchema.js"
import { protobuf, wellKnown } from "../schemaLibraries.js"
import { checkNameLength, schemaTooDeep } from "../../payloads/values.js"
import { builtInImport } from "./builtInImports.js"
import { parseProto } from "./parseProto.js"

export interface LinkedProto {
  readonly file: DescFile
  readonly customOptions: ReadonlyArray<string>
  /** It came as a descriptor. */
  readonly descriptor: string | undefined
}

/** A `.proto` file has spaces. */
const isDescriptor = (text: string): boolean => /^[A-Za-z0-9+/]+={0,2}$/.test(text)

/** In a descriptor, custom options are fields that its own schema does not know. */
const unknownFieldsOf = (node: unknown, path: string): ReadonlyArray<string> => {
  if (typeof node !== "object" || node === null || node instanceof Uint8Array) return []
  const { $unknown = [], ...known } = node as { $unknown?: ReadonlyArray<{ no: number; data: Uint8Array }> }
  return [
    ...$unknown.map(({ data, no }) => `${path} ${no}=${Buffer.from(data).toString("hex")}`),
    ...Object.entries(known).flatMap(([key, child]) => unknownFieldsOf(child, `${path}.${key}`))
  ]
}

const checkScopes = (messages: ReadonlyArray<DescriptorProto>, scope: string, depth: number): void => {
  checkNameLength(scope)
  if (depth > limits.schemaDepthMax) throw schemaTooDeep()
  for (const { name, nestedType } of messages) checkScopes(nestedType, `${scope}.${name}`, depth + 1)
}

const read = ({ schema, descriptor = isDescriptor(schema) ? schema : undefined }: SchemaText, isNew = false) => {
  const { FileDescriptorProtoSchema } = wellKnown()
  if (descriptor !== undefined) {
    const proto = protobuf().fromBinary(FileDescriptorProtoSchema, Buffer.from(descriptor, "base64"))
    if (proto.syntax === "editions") throw new InvalidSchema("editions are not supported: use proto2 or proto3")
    if (isNew) checkScopes(proto.messageType, proto.package, 0)
    return { proto, descriptor, customOptions: unknownFieldsOf(proto, "") }
  }
  const { customOptions, json } = parseProto(schema, isNew)
  const proto = protobuf().fromJson(FileDescriptorProtoSchema, json as JsonObject, { ignoreUnknownFields: true })
  return { proto, descriptor, customOptions }
}

const wellKnownFile = (name: string): DescFile | undefined =>
  (Object.values(wellKnown()) as ReadonlyArray<Partial<DescFile>>).find(
    (one) => one.kind === "file" && one.proto?.name === name
  ) as DescFile | undefined

/** `scope`: with a leading dot. */
function* messagesIn(messages: ReadonlyArray<DescriptorProto>, scope: string): Generator<readonly [string, DescriptorProto]> {
  for (const message of messages) {
    yield [`${scope}.${message.name}`, message]
    yield* messagesIn(message.nestedType, `${scope}.${message.name}`)
  }
}

const scopeOf = (file: FileDescriptorProto): string => (file.package === "" ? "" : `.${file.package}`)

/** Gives every field the full name and the kind of its type, searching from the innermost scope outwards. */
const qualify = (files: ReadonlyArray<FileDescriptorProto>, builtInFiles: ReadonlyArray<FileDescriptorProto>): void => {
  const { ENUM, GROUP, MESSAGE } = wellKnown().FieldDescriptorProto_Type
  const kinds = new Map<string, typeof ENUM | typeof MESSAGE>()
  for (const file of [...files, ...builtInFiles]) {
    for (const { name } of file.enumType) kinds.set(`${scopeOf(file)}.${name}`, ENUM)
    for (const [scope, { enumType }] of messagesIn(file.messageType, scopeOf(file))) {
      kinds.set(scope, MESSAGE)
      for (const { name } of enumType) kinds.set(`${scope}.${name}`, ENUM)
    }
  }
  const resolve = (name: string, scope: string): string => {
    if (name.startsWith(".") && kinds.has(name)) return name
    for (let outer = scope; ; outer = outer.slice(0, outer.lastIndexOf("."))) {
      if (kinds.has(`${outer}.${name}`)) return `${outer}.${name}`
      if (outer === "") throw new InvalidSchema(`the type ${name} is not defined`)
    }
  }
  const ofField = (field: FieldDescriptorProto, scope: string): void => {
    if (field.type === GROUP) throw new InvalidSchema(`the group ${field.name} is not supported`)
    if (field.extendee !== "") field.extendee = resolve(field.extendee, scope)
    if (field.typeName === "") return
    field.typeName = resolve(field.typeName, scope)
    field.type = kinds.get(field.typeName) ?? MESSAGE
  }
  for (const file of files) {
    for (const field of file.extension) ofField(field, scopeOf(file))
    for (const [scope, message] of messagesIn(file.messageType, scopeOf(file))) {
      for (const field of [...message.field, ...message.extension]) ofField(field, scope)
    }
    for (const method of file.service.flatMap((service) => service.method)) {
      method.inputType = resolve(method.inputType, scopeOf(file))
      method.outputType = resolve(method.outputType, scopeOf(file))
    }
  }
}

export const linkProto = (source: SchemaSource, isNew: boolean): LinkedProto => {
  const { customOptions, descriptor, proto } = read(source, isNew)
  const given = new Map(source.dependencies.map((one) => [one.name, one]))
  const own = new Map<string, FileDescriptorProto>()
  const known = new Map<string, FileDescriptorProto>()
  const ordered: Array<FileDescriptorProto> = []
  const addImports = (file: FileDescriptorProto): void => {
    for (const name of file.dependency) {
      if (own.has(name) || known.has(name)) continue
      const text = given.get(name) ?? builtInImport(name)
      const imported = text === undefined ? wellKnownFile(name)?.proto : Object.assign(read(text).proto, { name })
      if (imported === undefined) throw new InvalidSchema(`the import ${name} is not among the references`)
      ;(text === undefined ? known : own).set(name, imported)
      addImports(imported)
    }
    ordered.push(file)
  }
  proto.name = "default"
  addImports(proto)
  qualify([proto, ...own.values()], [...known.values()])
  const { create, createFileRegistry } = protobuf()
  const file = createFileRegistry(create(wellKnown().FileDescriptorSetSchema, { file: ordered })).getFile(proto.name) as DescFile
  return { file, customOptions, descriptor }
}
