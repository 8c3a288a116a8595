/**
 * A payload or a value that does not fit its schema, or whose schema is not known.
 */
export class PayloadError extends Error {
  constructor(
    readonly reason: string,
    /** A JSON pointer to the failing value; empty for the whole. */
    public path = ""
  ) {
    super()
  }

  override get name(): string {
    return "PayloadError"
  }

  override get message(): string {
    return this.path === "" ? this.reason : `${this.path}: ${this.reason}`
  }
}

/** For a caller that has caught `error` while at the member `key`. */
export const within = (key: string | number, error: unknown): unknown => {
  if (error instanceof PayloadError) error.path = `/${String(key).slice(0, 100)}${error.path}`
  return error
}
