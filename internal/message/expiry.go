package message

// DiscardOnExpiry is the name of a boolean property. If a sender sets it to true, the broker
// deletes the message on expiry instead of moving it to a dead letter queue.
const DiscardOnExpiry = "ActiveMQ.DiscardOnExpiry"
