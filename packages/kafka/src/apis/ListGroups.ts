/**
 * ListGroups: the groups of the tenant.
 */
import { plainApi } from "../requests/Api.js"
import { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, int16, int32, optional, since, string } from "../codec/Field.js"
import { mayDoWithGroup } from "../access/groupRights.js"
import { answerList } from "../requests/answerList.js"
import { mayOnCluster, quietly } from "../access/rights.js"
import { groupStateName } from "../groups/groupStateName.js"
import { modernStateName } from "../requests/groups/describeModern.js"

export const table = new ApiTable({
  key: 16,
  name: "ListGroups",
  versions: [0, 5],
  flexibleSince: 3,
  request: { statesFilter: since(4, array(string)), typesFilter: since(5, array(string)) },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    errorCode: int16,
    groups: array({
      groupId: string,
      protocolType: string,
      groupState: since(4, optional(string)),
      groupType: since(5, optional(string))
    })
  }
})

/** No filter lets everything pass. */
const filterOf = (words: ReadonlyArray<string>): ((value: string) => boolean) => {
  const wanted = new Set(words.map((word) => word.toLowerCase()))
  return (value) => wanted.size === 0 || wanted.has(value.toLowerCase())
}

export const listGroups = plainApi(table, ({ statesFilter, typesFilter }, call) => {
  const looking = quietly(call.client)
  const seesAll = mayOnCluster(looking, "describe")
  const wantsState = filterOf(statesFilter)
  const wantsType = filterOf(typesFilter)
  return answerList(call, table, {
    field: "groups",
    rest: { errorCode: ErrorCode.none },
    items: [...call.client.groups.groups()],
    each: ({ classic: { groupId, protocolType = "", state }, modern }) => {
      const groupType = modern?.type ?? "classic"
      const groupState = modern === undefined ? groupStateName(state) : modernStateName(modern.standing())
      return wantsType(groupType) && wantsState(groupState) && (seesAll || mayDoWithGroup(looking, "describe", groupId))
        ? { groupId, protocolType: modern?.type ?? protocolType, groupState, groupType }
        : undefined
    }
  })
})
