/**
 * Puts protocols on the parts that `TypedTopic` needs in a single node: a publisher for code, and the enforcement of schema bindings.
 */
import * as NodePublisher from "@effectmq/messaging/publisher/NodePublisher"
import * as TopicPartitions from "@effectmq/topics/TopicPartitions"
import * as SchemaValidation from "@effectmq/registry/SchemaValidation"
import * as Layer from "effect/Layer"

export const withPublisher = <A, E, R, M, E2, R2>(protocols: Layer.Layer<A, E, R>, messaging: Layer.Layer<M, E2, R2>) =>
  NodePublisher.started.pipe(
    Layer.provideMerge(Layer.provide(protocols, SchemaValidation.deadLetters)),
    Layer.provideMerge(Layer.provide(NodePublisher.layer, TopicPartitions.layer)),
    Layer.provideMerge(messaging),
    Layer.provide(SchemaValidation.layer)
  )
