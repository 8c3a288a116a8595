/**
 * Whether a user may read everything that a rule or a connector reads.
 */
import { mayReadTopic } from "@effectmq/messaging/topics/TopicRights"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { mayUseName, type Permissions } from "@effectmq/security/Authorizer"
import { filtersOfEvent } from "../core/Source.js"

type Read =
  | { readonly is: "outcome"; readonly event: string }
  | { readonly is: "access"; readonly event: string }
  | { readonly is: "filter"; readonly filter: string }
  | { readonly is: "topic" | "queue"; readonly name: string }

export const mayReadSources =
  (metadata: MetadataService, tenant: string, sources: ReadonlyArray<Read>) =>
  (permissions: Permissions): boolean =>
    sources.every((source) => {
      if (source.is === "filter") return permissions.subscribe(source.filter)
      if (source.is === "outcome" || source.is === "access")
        return filtersOfEvent(source.event).every((filter) => permissions.subscribe(filter))
      if (source.is === "queue") return mayUseName(permissions, "subscribe", source.name)
      const topic = topicOf(metadata.image(), tenant, source.name)
      return topic !== undefined && mayReadTopic(permissions, topic)
    })
