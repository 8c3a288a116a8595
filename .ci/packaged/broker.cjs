/**
 * `require("effectmq/broker")`.
 */
exports.startBroker = require("./loadBroker.cjs").startBrokerAt(require("node:module"), __filename)
