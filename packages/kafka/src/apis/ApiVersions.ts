/**
 * ApiVersions: what this broker can be asked, in which versions. Every client begins with it.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { api, type Handler, KnownApis } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, apiVersionsKey, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int64, optional, since, string, tagged } from "../codec/Field.js"
import { featuresOf } from "./features.js"

export const table = new ApiTable({
  key: apiVersionsKey,
  name: "ApiVersions",
  versions: [0, 4],
  flexibleSince: 3,
  request: {
    clientSoftwareName: since(3, string),
    clientSoftwareVersion: since(3, string)
  },
  response: {
    errorCode: int16,
    apiKeys: array({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs: since(1, optional(int32)),
    supportedFeatures: since(3, tagged(0, array({ name: string, minVersion: int16, maxVersion: int16 }))),
    finalizedFeaturesEpoch: since(3, tagged(1, optional(int64, -1))),
    finalizedFeatures: since(3, tagged(2, array({ name: string, maxVersionLevel: int16, minVersionLevel: int16 }))),
    zkMigrationReady: since(3, tagged(3, bool))
  }
})

type Response = ResponseOf<typeof table>

export const apiVersions = api(
  table,
  Effect.map(Effect.all([KnownApis, Broker, Metadata]), ([known, { options }, metadata]): Handler<typeof table> => {
    const answer: Response = { errorCode: ErrorCode.none, apiKeys: rangesOf(known.tables) }
    return () => ({ ...answer, ...featuresOf(metadata.image(), options.current) })
  }),
  { beforeLogin: true }
)

const rangesOf = (tables: ReadonlyArray<ApiTable>): Response["apiKeys"] =>
  tables.map(({ key, toldSince, versions }) => ({ apiKey: key, minVersion: toldSince, maxVersion: versions[1] }))

/** Told in version 0, which every client can read, to who asks in a version that is not known: it asks again. */
export const unsupportedApiVersions: Response = {
  errorCode: ErrorCode.unsupportedVersion,
  apiKeys: rangesOf([table as unknown as ApiTable])
}
