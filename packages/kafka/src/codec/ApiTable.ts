/**
 * One API of the Kafka protocol as a table: its key, its versions, and the fields of its request and response.
 *
 * | header         | fields                                                                                       |
 * | -------------- | -------------------------------------------------------------------------------------------- |
 * | request, all   | api key int16, version int16, correlation id int32, client id string (never compact, or null) |
 * | request, since `flexibleSince`  | and tagged fields                                                            |
 * | response, all  | correlation id int32                                                                         |
 * | response, since `flexibleSince` | and tagged fields; not that of ApiVersions, so that every client can read it |
 */
import type { Received, Sent } from "./Field.js"
import { Struct, type Fields } from "./Struct.js"
import type { WireReader } from "./WireReader.js"
import type { WireWriter } from "./WireWriter.js"

export interface ApiFields<Req extends Fields = Fields, Res extends Fields = Fields> {
  readonly key: number
  readonly name: string
  /** First and last version that is answered. */
  readonly versions: readonly [first: number, last: number]
  /** The first that clients are told, where it is another: some look for old versions to know what a broker can do. */
  readonly toldSince?: number
  readonly flexibleSince: number
  readonly request: Req
  readonly response: Res
}

/** Of an API that has no flexible version. */
export const neverFlexible = Number.POSITIVE_INFINITY

export const apiVersionsKey = 18

export class ApiTable<Req extends Fields = Fields, Res extends Fields = Fields> {
  readonly key: number
  readonly name: string
  readonly versions: readonly [first: number, last: number]
  readonly toldSince: number
  readonly flexibleSince: number
  readonly request: Struct
  readonly response: Struct

  constructor(readonly fields: ApiFields<Req, Res>) {
    this.key = fields.key
    this.name = fields.name
    this.versions = fields.versions
    this.toldSince = fields.toldSince ?? fields.versions[0]
    this.flexibleSince = fields.flexibleSince
    this.request = new Struct(fields.request)
    this.response = new Struct(fields.response)
  }

  has(version: number): boolean {
    return version >= this.versions[0] && version <= this.versions[1]
  }

  readRequest(reader: WireReader, version: number): Received<Req> {
    return this.request.read(reader.begin(version, version >= this.flexibleSince)) as Received<Req>
  }

  /** Correlation id and, where the version has them, tagged fields. */
  writeResponseHeader(writer: WireWriter, version: number, correlationId: number): void {
    writer.uint32(correlationId)
    if (version >= this.flexibleSince && this.key !== apiVersionsKey) writer.uint8(0)
  }

  writeResponse(writer: WireWriter, version: number, response: Sent<Res>): void {
    this.response.write(writer.begin(version, version >= this.flexibleSince), response as Readonly<Record<string, unknown>>)
  }
}

export type RequestOf<Table> = Table extends ApiTable<infer Req, infer _Res> ? Received<Req> : never
export type ResponseOf<Table> = Table extends ApiTable<infer _Req, infer Res> ? Sent<Res> : never
