/**
 * Functions that hash, compress, encode and decode, also by a schema of the registry.
 */
import { createHash } from "node:crypto"
import * as zlib from "node:zlib"
import { type Builtins, builtin, type Frame, unary } from "../Frame.js"
import { asInteger, asText, fail, parseJson, textOrBytes, toBytes, toJson } from "../Values.js"

const unpackedBytesMax = 4 * 1024 * 1024
const schemaStepsMax = 2 ** 24
const schemaCallSteps = 500

const ofBytes = (change: (bytes: Buffer, frame: Frame) => unknown) =>
  unary((value, frame) => change(toBytes(value, frame), frame))
const hash = (algorithm: string) => ofBytes((bytes) => createHash(algorithm).update(bytes).digest("hex"))
const packing = (pack: (bytes: Buffer, options: zlib.ZlibOptions) => Buffer) =>
  ofBytes((bytes, frame) => {
    frame.charge(1000 + (bytes.length >> 1))
    return textOrBytes(pack(bytes, { maxOutputLength: unpackedBytesMax }))
  })

const uuid = ({ environment }: Frame): string =>
  "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, (letter) => {
    const digit = Math.floor(environment.random() * 16)
    return (letter === "x" ? digit : 8 + (digit & 3)).toString(16)
  })

const flags: ReadonlyArray<unknown> = ["bare", "base-types"]

/** After subject and value: a version, the flags, and the name of a Protobuf message. `'bare'` means a payload without the schema's id. */
const useOf = (subject: unknown, options: ReadonlyArray<unknown>) => {
  const version = options.find((option) => typeof option !== "string")
  const message = options.find((option): option is string => typeof option === "string" && !flags.includes(option))
  return {
    subject: asText(subject),
    ...(version !== undefined && { version: asInteger(version) }),
    ...(message !== undefined && { message }),
    ...(options.includes("bare") && { framing: "bare" as const }),
    ...(options.includes("base-types") && { hasBaseTypes: true })
  }
}

/** The registry limits the steps of one call. This limits the calls of one message, each of which may take thousands of steps for a few bytes. */
const withSchemaBudget = <A>(frame: Frame, call: () => A): A => {
  if (frame.schemaSteps > schemaStepsMax) fail(`the schemas take more than ${schemaStepsMax} steps for this message`)
  const before = frame.environment.schemaSteps()
  const result = call()
  frame.schemaSteps += schemaCallSteps + frame.environment.schemaSteps() - before
  return result
}

export const encodingFunctions: Builtins = {
  md5: hash("md5"),
  sha: hash("sha1"),
  sha256: hash("sha256"),
  base64_encode: ofBytes((bytes) => bytes.toString("base64")),
  base64_decode: unary((text) =>
    /^[\w+/-]*={0,2}$/.test(asText(text)) ? textOrBytes(Buffer.from(asText(text), "base64")) : fail("the text is not Base64")
  ),
  bin2hexstr: ofBytes((bytes) => bytes.toString("hex").toUpperCase()),
  hexstr2bin: unary((text) => {
    const bytes = Buffer.from(asText(text), "hex")
    return bytes.length * 2 === asText(text).length ? textOrBytes(bytes) : fail("the text is not hexadecimal")
  }),
  bytesize: ofBytes((bytes) => bytes.length),
  bitsize: ofBytes((bytes) => 8 * bytes.length),
  json_encode: unary((value, frame) => toJson(value, frame, "shortest")),
  json_decode: unary((text) => parseJson(asText(text))),
  gzip: packing(zlib.gzipSync),
  gunzip: packing(zlib.gunzipSync),
  zip: packing(zlib.deflateRawSync),
  unzip: packing(zlib.inflateRawSync),
  zip_compress: packing(zlib.deflateSync),
  zip_uncompress: packing(zlib.inflateSync),
  uuid_v4: builtin(0, 0, (_, frame) => uuid(frame)),
  uuid_v4_no_hyphen: builtin(0, 0, (_, frame) => uuid(frame).replaceAll("-", "")),
  schema_decode: builtin(1, 5, (values, frame) => {
    const [subject, given, ...options] = values.length === 1 ? [undefined, ...values] : values
    const { headers = [] } = given === frame.input.field("payload") ? frame.input : {}
    const use = values.length === 1 ? {} : useOf(subject, options)
    return withSchemaBudget(frame, () => frame.environment.decode(toBytes(given, frame), use, headers))
  }),
  schema_encode: builtin(2, 5, ([subject, given, ...options], frame) => {
    const value = typeof given === "string" && /^\s*[[{]/.test(given) ? parseJson(given) : given
    // Bounds size and depth.
    toJson(value, frame)
    const use = useOf(subject, options)
    // With the name of a message this is EMQX's function, which writes no schema id.
    return withSchemaBudget(frame, () =>
      frame.environment.encode(value, use.message === undefined ? use : { ...use, framing: "bare" })
    )
  })
}
