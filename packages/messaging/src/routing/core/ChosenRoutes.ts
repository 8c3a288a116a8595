/**
 * The routes of received messages that another shard group has assigned to the members of shared subscriptions in this one.
 *
 * Such messages come in runs with the same choices, and often with the same topic, so the last result is kept.
 */
import type { Message } from "../../messages/Message.js"
import { areSameGroups, isForMembersHere } from "./GroupNodes.js"
import type { Route } from "./Route.js"

type Groups = Route["groups"]

/** Those of the shared subscriptions whose members in the shard group `groupId` get the message. A single node has no `groupId`. */
export const groupsFor = (message: Message, groups: Groups, groupId: number | undefined): Groups =>
  groupId === undefined || groups.length === 0 ? groups : groups.filter((group) => isForMembersHere(message, group, groupId))

export class ChosenRoutes {
  private choices: Message["shared"] = undefined
  private matching: Groups = []
  private chosen: Groups = []
  private received: Route | undefined = undefined
  private route: Route | undefined = undefined

  /** Returns `received`, which has no shared subscriptions, with those of `matching` that the message is for. */
  of(message: Message, received: Route, matching: Groups, groupId: number | undefined): Route {
    if (message.shared !== this.choices || !areSameGroups(matching, this.matching)) {
      this.choices = message.shared
      this.matching = matching
      this.chosen = groupsFor(message, matching, groupId)
      this.route = undefined
    }
    if (this.route === undefined || received !== this.received) {
      this.received = received
      this.route = { ...received, groups: this.chosen }
    }
    return this.route
  }
}
