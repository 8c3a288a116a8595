/**
 * The payload of most cases, which is a sensor's reading, and its schemas.
 */
import { type Bench, unique } from "./Bench.ts"

export type Payloads = (index: number) => Buffer

/** A note fills the reading's JSON up to about `bytes`. */
export const readingOf = (index: number, bytes = 120) => {
  const reading = {
    device: `device-${index}`,
    celsius: 20 + (index % 97) / 4,
    humidity: index % 100,
    at: 1.8e12 + index,
    note: ""
  }
  return { ...reading, note: "".padEnd(bytes - JSON.stringify(reading).length, `${index} of the northern plant, `) }
}

export const jsonReadings =
  (bytes = 120): Payloads =>
  (index) =>
    Buffer.from(JSON.stringify(readingOf(index, bytes)))

export const jsonSchema = JSON.stringify({
  type: "object",
  required: ["device", "celsius"],
  properties: {
    device: { type: "string", pattern: "^device-[0-9]+$" },
    celsius: { type: "number", minimum: -90, maximum: 150 },
    humidity: { type: "integer" },
    at: { type: "integer" },
    note: { type: "string" }
  }
})

export const avroSchema = JSON.stringify({
  type: "record",
  name: "Reading",
  fields: Object.entries({ device: "string", celsius: "double", note: "string" }).map(([name, type]) => ({ name, type }))
})

export const protobufSchema = 'syntax = "proto3"; message Reading { string device = 1; double celsius = 2; string note = 3; }'

/** Returns the new subject. */
export const registerSchema = async (bench: Bench, type: string, schema: string): Promise<string> => {
  const subject = unique("subject")
  await bench.call("POST", `/schemas/${subject}/versions`, { type, schema })
  return subject
}
