/**
 * A descriptor as a `.proto` file in normal form: full type names, fields by number, no comments and no custom options. Messages keep
 * their order, because payloads name them by position.
 */
import type { DescEnum, DescExtension, DescField, DescFile, DescMessage, DescService, JsonObject } from "@bufbuild/protobuf"
import { protobuf, wellKnown } from "../schemaLibraries.js"

type Lines = ReadonlyArray<string>

const block = (head: string, lines: Lines): Lines => [`${head} {`, ...lines.map((line) => `  ${line}`), "}"]
const inline = (options: Lines): string => (options.length === 0 ? "" : ` [${options.join(", ")}]`)
const deprecation = ({ deprecated }: { readonly deprecated: boolean }): Lines => (deprecated ? ["deprecated = true"] : [])
const statements = (options: Lines): Lines => options.map((option) => `option ${option};`)

export const scalarName = (scalar: number): string => protobuf().ScalarType[scalar].toLowerCase()

/** Of a list or a map: that of its values. */
export const typeNameOf = (field: DescField | DescExtension): string =>
  field.scalar === undefined ? `.${(field.message ?? field.enum)?.typeName}` : scalarName(field.scalar)

export const isRequired = ({ proto }: DescField | DescExtension): boolean =>
  proto.label === wellKnown().FieldDescriptorProto_Label.REQUIRED

const labelOf = (field: DescField | DescExtension, isProto3: boolean): string => {
  if (field.fieldKind === "map" || field.oneof !== undefined) return ""
  if (field.fieldKind === "list") return "repeated "
  return isRequired(field) ? "required " : !isProto3 || field.proto.proto3Optional ? "optional " : ""
}

const fieldLine = (field: DescField | DescExtension, isProto3: boolean): string => {
  const { name, number, proto } = field
  const usualJsonName = name.replace(/_+(.?)/g, (_, first: string) => first.toUpperCase())
  const type = field.fieldKind === "map" ? `map<${scalarName(field.mapKey)}, ${typeNameOf(field)}>` : typeNameOf(field)
  const isPackable = field.fieldKind === "list" && field.listKind !== "message" && type !== "string" && type !== "bytes"
  const options = [
    ...(Object.hasOwn(proto, "defaultValue")
      ? [`default = ${type === "string" || type === "bytes" ? JSON.stringify(proto.defaultValue) : proto.defaultValue}`]
      : []),
    ...deprecation(field),
    ...(proto.jsonName === "" || proto.jsonName === usualJsonName ? [] : [`json_name = ${JSON.stringify(proto.jsonName)}`]),
    ...(isPackable && field.packed !== isProto3 ? [`packed = ${field.packed}`] : [])
  ]
  return `${labelOf(field, isProto3)}${type} ${name} = ${number}${inline(options)};`
}

const rangeLines = (word: string, ranges: ReadonlyArray<{ start: number; end: number }>, pastEnd: number): Lines =>
  ranges.map(({ end, start }) => `${word} ${start}${end - pastEnd === start ? "" : ` to ${end - pastEnd}`};`)

const reservedLines = ({ proto }: DescMessage | DescEnum, pastEnd: number): Lines => [
  ...rangeLines("reserved", proto.reservedRange, pastEnd),
  ...proto.reservedName.map((name) => `reserved ${JSON.stringify(name)};`)
]

const enumLines = (one: DescEnum): Lines =>
  block(`enum ${one.name}`, [
    ...statements([...(one.proto.options?.allowAlias === true ? ["allow_alias = true"] : []), ...deprecation(one)]),
    ...reservedLines(one, 0),
    ...one.values.map((value) => `${value.name} = ${value.number}${inline(deprecation(value))};`)
  ])

const extensionLines = (one: DescExtension, isProto3: boolean): Lines =>
  block(`extend .${one.extendee.typeName}`, [fieldLine(one, isProto3)])

const byNumber = (fields: ReadonlyArray<DescField>) => fields.toSorted((left, right) => left.number - right.number)

const messageLines = (message: DescMessage, isProto3: boolean): Lines => {
  const fieldLines = (fields: ReadonlyArray<DescField>) => byNumber(fields).map((field) => fieldLine(field, isProto3))
  return block(`message ${message.name}`, [
    ...statements(deprecation(message)),
    ...reservedLines(message, 1),
    ...rangeLines("extensions", message.proto.extensionRange, 1),
    ...fieldLines(message.fields.filter(({ oneof }) => oneof === undefined)),
    ...message.oneofs.flatMap(({ fields, name }) => block(`oneof ${name}`, fieldLines(fields))),
    ...message.nestedMessages.flatMap((nested) => messageLines(nested, isProto3)),
    ...message.nestedEnums.flatMap(enumLines),
    ...message.nestedExtensions.flatMap((one) => extensionLines(one, isProto3))
  ])
}

const serviceLines = ({ methods, name }: DescService): Lines => {
  const side = (isStream: boolean, type: string) => `(${isStream ? "stream " : ""}${type})`
  return block(
    `service ${name}`,
    methods.map(
      ({ proto }) =>
        `rpc ${proto.name}${side(proto.clientStreaming, proto.inputType)} returns ${side(proto.serverStreaming, proto.outputType)};`
    )
  )
}

const fileOptions = ({ proto: { options } }: DescFile): Lines => {
  const json = options && (protobuf().toJson(wellKnown().FileOptionsSchema, options, { useProtoFieldName: true }) as JsonObject)
  return Object.entries(json ?? {})
    .filter(([, value]) => typeof value !== "object")
    .map(([name, value]) => `${name} = ${name === "optimize_for" ? value : JSON.stringify(value)}`)
    .sort()
}

export const printProto = (file: DescFile): string => {
  const { dependency, package: name, publicDependency, syntax } = file.proto
  const isProto3 = syntax === "proto3"
  const sections = [
    [`syntax = "${isProto3 ? "proto3" : "proto2"}";`, ...(name === "" ? [] : [`package ${name};`])],
    dependency.map((one, at) => `import ${publicDependency.includes(at) ? "public " : ""}${JSON.stringify(one)};`).sort(),
    statements(fileOptions(file)),
    ...file.messages.map((message) => messageLines(message, isProto3)),
    ...file.enums.map(enumLines),
    ...file.extensions.map((one) => extensionLines(one, isProto3)),
    ...file.services.map(serviceLines)
  ]
  return sections
    .filter(({ length }) => length > 0)
    .map((lines) => `${lines.join("\n")}\n`)
    .join("\n")
}
