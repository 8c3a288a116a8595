/**
 * The messages of the stream `filters/1`, in JSON. A shard group calls every owner of exact filters. It registers its own filters there,
 * and watches the topics to which it publishes.
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds } from "../json/CheckedJson.js"

export const filtersChannel = "filters/1"

/** The most filters or topics in one message. */
export const filtersPerMessage = 500

const Int = Schema.Number
const Text = Schema.String
const Texts = Schema.Array(Text)
const optional = Schema.optional

export const ToFilterOwner = orLaterKinds(
  Schema.Union([
    /** The caller's first message. The owner closes the link if it has another layout. */
    kind("hello", { layout: Text }),
    /** The caller relies on no answer of an earlier link or owner any more. */
    kind("joined", {}),
    /** Voids the caller's earlier filters, and stands for its changes up to the number. `start` identifies its activation. */
    kind("begin", { start: Text, number: Int }),
    /** All filters of the caller have been sent since `begin`. */
    kind("complete", {}),
    /** The last message of a change has its number. */
    kind("filters", { tenant: Text, added: Texts, removed: Texts, number: optional(Int) }),
    /** Begins or extends the caller's watch with this id. Without `topics`, it watches all topics of the shape. */
    kind("watch", { id: Int, tenant: Text, shape: Text, topics: optional(Texts) }),
    kind("unwatch", { id: Int }),
    /** Answers `check`: the caller routes by all that preceded it. */
    kind("applied", { number: Int })
  ])
)
export type ToFilterOwner = typeof ToFilterOwner.Type

export const FromFilterOwner = orLaterKinds(
  Schema.Union([
    /** All watchers route by the caller's changes up to the number. */
    kind("confirmed", { number: Int }),
    /** The group registers its filters anew, so all that the owner has said about it is void. */
    kind("begin", { groupId: Int }),
    /** The owner has all filters of this activation. Of an offline group, it has only those that it owned among `ownerIds`. */
    kind("complete", { groupId: Int, start: Text, ownerIds: optional(Schema.Array(Int)) }),
    /** The group's filters among the topics of a watch, or a change of them. */
    kind("filters", { id: Int, groupId: Int, added: Texts, removed: Texts }),
    /** All filters for these topics of a watch have been sent. Without `topics`, those of the whole shape. */
    kind("answered", { id: Int, topics: optional(Texts) }),
    kind("check", { number: Int })
  ])
)
export type FromFilterOwner = typeof FromFilterOwner.Type
