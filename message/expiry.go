package message

// DiscardOnExpiry names a boolean property. If it is true, the sender wants the message deleted
// when it expires, and the broker does not move it to a dead letter queue.
const DiscardOnExpiry = "ActiveMQ.DiscardOnExpiry"
