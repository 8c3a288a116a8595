/**
 * The decision on a metadata command: the events that make it so, or why not.
 *
 * Every command that is carried out ends with `CommandApplied`, so that a retry of it finds its reply. A refused command
 * leaves nothing: a retry is decided anew.
 */
import { changeGroups } from "./decideGroups.js"
import type { Decision } from "@effectmq/eventsource/events/Decider"
import { CommandIdReused, type MetadataRefusal } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand, MetadataCommandTag } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { MetadataReply } from "@effectmq/schemas/metadata/MetadataReply"
import * as Result from "effect/Result"
import { deleteAcl, deleteBan, deleteUser, putAcl, putBan, putUser, setAclDefault } from "./decideAccess.js"
import { changeAccounts } from "./decideAccounts.js"
import { changeAmqp } from "./decideAmqp.js"
import { createCluster, setConfig, unsetConfig } from "./decideCluster.js"
import { changeConfigs } from "./decideConfigs.js"
import { changeDefinitions } from "./decideDefinitions.js"
import { fenceNode, registerNode, unfenceNode, unregisterNode } from "./decideNode.js"
import { configureTenant, createTenant, deleteTenant } from "./decideTenant.js"
import { configureTopic, createTopic, deleteTopic, placeTopic } from "./decideTopic.js"
import type { ConfiguredLimits } from "../ConfiguredLimits.js"
import type { Image } from "../image/Image.js"
import { advanceMove, movePartition } from "../placement/PartitionMoves.js"
import type { DecideOne } from "./Outcome.js"
import { checkPreconditions } from "./preconditions.js"
import { recentCommandOf } from "../image/RecentCommands.js"
import { recordDeletedTenant } from "./recordDeletedTenant.js"
import { recordDeletedTopics } from "./recordDeletedTopics.js"
import { checkCommand } from "./validate.js"

const decideByTag: { readonly [Tag in MetadataCommandTag]: DecideOne<Tag> } = {
  CreateCluster: createCluster,
  RegisterNode: registerNode,
  FenceNode: fenceNode,
  UnfenceNode: unfenceNode,
  UnregisterNode: unregisterNode,
  ChangeGroups: changeGroups,
  CreateTenant: createTenant,
  ConfigureTenant: configureTenant,
  DeleteTenant: deleteTenant,
  CreateTopic: createTopic,
  ConfigureTopic: configureTopic,
  PlaceTopic: placeTopic,
  MovePartition: movePartition,
  AdvanceMove: advanceMove,
  DeleteTopic: deleteTopic,
  PutUser: putUser,
  DeleteUser: deleteUser,
  PutAcl: putAcl,
  DeleteAcl: deleteAcl,
  SetAclDefault: setAclDefault,
  ChangeAccounts: changeAccounts,
  PutBan: putBan,
  DeleteBan: deleteBan,
  ChangeAmqp: changeAmqp,
  ChangeConfigs: changeConfigs,
  ChangeDefinitions: changeDefinitions,
  SetConfig: setConfig,
  UnsetConfig: unsetConfig
}

export const decide = (
  image: Image,
  command: MetadataCommand,
  /** A time that the cluster agrees has passed; undefined where there is none. A command's own time is that of one node's clock. */
  passedMs?: number | undefined,
  configured?: ConfiguredLimits
): Result.Result<Decision<MetadataEvent, MetadataReply>, MetadataRefusal> => {
  const wrong = checkCommand(command)
  if (wrong !== undefined) return Result.fail(wrong)
  const { commandId, _tag } = command
  const earlier = recentCommandOf(image.recentCommands, commandId)
  if (earlier !== undefined) {
    return earlier.command === _tag
      ? Result.succeed({ events: [], reply: earlier.reply })
      : Result.fail(new CommandIdReused({ commandId, command: earlier.command }))
  }
  const conflict = checkPreconditions(image, command)
  if (conflict !== undefined) return Result.fail(conflict)
  // The table pairs every tag with its own function; the compiler cannot follow that through a union.
  const decideOne = decideByTag[_tag] as unknown as DecideOne<MetadataCommandTag>
  return Result.flatMap(decideOne(image, command, passedMs, configured), (outcome) => {
    const events = recordDeletedTenant(image, recordDeletedTopics(image, outcome.events, configured))
    const reply = { ...outcome.reply, version: image.version + events.length + 1 } as MetadataReply
    return Result.succeed({ events: [...events, { _tag: "CommandApplied", commandId, command: _tag, reply }], reply })
  })
}
