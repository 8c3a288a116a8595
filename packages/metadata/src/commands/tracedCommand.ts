/**
 * The span of a metadata command, from its submission until it is applied on this node. It names the kind of command, never its fields.
 */
import { traced } from "@effectmq/metrics/tracing/Spans"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type * as Effect from "effect/Effect"

export const tracedCommand = <A, E>({ _tag }: MetadataCommand, submit: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  traced(submit, `metadata ${_tag}`, { kind: "client", attributes: { "effectmq.metadata.command": _tag } })
