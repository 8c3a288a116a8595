/** The error text for a login that is refused because the queue of logins is full. */
export const tooManyLogins = "too many clients are logging in: try again later"
