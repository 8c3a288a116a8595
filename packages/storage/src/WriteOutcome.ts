/**
 * Inside the broker, every failure says whether the outcome of its write is unknown. Only custom engines may leave that out of a `StorageError`,
 * where it means that the write is not stored. `npm run tidy` refuses a `StorageError` of the broker's own that does not say it.
 */
import { StorageError } from "./StorageError.js"

export interface WriteOutcome {
  readonly isOutcomeUnknown: boolean
}

type Fields = Omit<ConstructorParameters<typeof StorageError>[0], keyof WriteOutcome>

/** A failure after which nothing can turn out to be stored: that of a read, or of a write that was refused before it began. */
export const definiteError = (fields: Fields): StorageError => new StorageError({ ...fields, isOutcomeUnknown: false })

export const outcomeOf = ({ isOutcomeUnknown }: Pick<StorageError, "isOutcomeUnknown">): WriteOutcome => ({
  isOutcomeUnknown: isOutcomeUnknown === true
})
