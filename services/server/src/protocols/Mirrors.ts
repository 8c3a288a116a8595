/**
 * Cluster mirrors, with the machine's network, the schema registry, and the rules and connectors.
 */
import * as ClusterMirrors from "@effectmq/kafka/ClusterMirrors"
import type { Dial } from "@effectmq/network/Dial"
import * as Rules from "@effectmq/rules/Rules"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

const unreachable: Dial = () => {
  throw new Error("this machine reaches no other cluster")
}

const layerWith = (jobReports: Effect.Success<typeof Rules.jobReports>) =>
  Machine.adapter(({ dial = unreachable, load }) =>
    ClusterMirrors.layer({
      dial,
      load,
      jobReports,
      copySchemas: (source) =>
        Effect.flatMap(
          Effect.promise(() => load(() => import("@effectmq/registry/rest/copyRegistry"))),
          ({ copyRegistry }) => copyRegistry(source)
        )
    })
  )

export const layer = Layer.unwrap(Effect.map(Rules.jobReports, layerWith))
