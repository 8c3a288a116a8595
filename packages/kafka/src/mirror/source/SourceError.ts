/**
 * An error code in a response of the source cluster.
 */
import { errorNameOf } from "../../client/errorNameOf.js"

export class SourceError extends Error {
  constructor(
    api: string,
    readonly errorCode: number
  ) {
    super(`the source answered ${api} with ${errorNameOf(errorCode)}`)
  }
}

export const sourceError = (api: string, errorCode: number): Error => new SourceError(api, errorCode)
