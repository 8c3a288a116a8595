/**
 * The refusal of a request that has more elements than its limit allows. The rest of such a request is not decoded.
 */
import type { ApiTable } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { limitNames } from "../groups/core/limitNames.js"
import { elementsSetting, isGroupHeartbeat } from "../limits.js"

export class TooManyElements {
  readonly message: string

  constructor(
    private readonly table: ApiTable,
    elementsMax: number
  ) {
    const setting = isGroupHeartbeat(table.name) ? limitNames.partitions : elementsSetting
    this.message = `the ${table.name} request has more than ${elementsMax} topics, partitions and other elements: see ${setting}`
  }

  /**
   * Returns undefined unless the response has an error code and a message for the whole request. An error for each element would need the
   * decoded request. A code without a message, as in Fetch, would not tell the user the cause.
   */
  answer(version: number): object | undefined {
    const { fields } = this.table.response
    const has = (name: string) => name in fields && fields[name].since <= version && version <= fields[name].until
    return has("errorCode") && has("errorMessage")
      ? { errorCode: ErrorCode.invalidRequest, errorMessage: this.message }
      : undefined
  }
}
