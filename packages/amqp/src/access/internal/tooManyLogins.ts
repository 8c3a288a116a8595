/** What a client is told whose password was not checked, because too many logins are waiting. */
export const tooManyLogins = "too many clients are logging in: try again later"
