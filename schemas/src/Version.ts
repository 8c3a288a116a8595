/**
 * Version of this software, as in package.json.
 *
 * The development builds of 0.7.0 reported the version 0.6.1, so the checks for features of 0.7.0 on other nodes compare with that number.
 */
export const version = "0.7.0"
