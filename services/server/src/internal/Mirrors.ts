/**
 * Cluster mirrors, with the machine's network and the schema registry.
 */
import * as ClusterMirrors from "@effectmq/kafka/ClusterMirrors"
import type { Dial } from "@effectmq/network/Dial"
import * as Effect from "effect/Effect"
import * as Machine from "../Machine.js"

const unreachable: Dial = () => {
  throw new Error("this machine reaches no other cluster")
}

export const layer = Machine.adapter(({ dial = unreachable, load }) =>
  ClusterMirrors.layer({
    dial,
    load,
    copySchemas: (source) =>
      Effect.flatMap(
        Effect.promise(() => load(() => import("@effectmq/registry/copyRegistry"))),
        ({ copyRegistry }) => copyRegistry(source)
      )
  })
)
