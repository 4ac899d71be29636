package openwire

import "strconv"

// Type is the type code of a structure in the protocol.
type Type uint8

// Type codes of commands and their parts.
const (
	TypeNull                        Type = 0
	TypeWireFormatInfo              Type = 1
	TypeBrokerInfo                  Type = 2
	TypeConnectionInfo              Type = 3
	TypeSessionInfo                 Type = 4
	TypeConsumerInfo                Type = 5
	TypeProducerInfo                Type = 6
	TypeTransactionInfo             Type = 7
	TypeDestinationInfo             Type = 8
	TypeRemoveSubscriptionInfo      Type = 9
	TypeKeepAliveInfo               Type = 10
	TypeShutdownInfo                Type = 11
	TypeRemoveInfo                  Type = 12
	TypeControlCommand              Type = 14
	TypeFlushCommand                Type = 15
	TypeConnectionError             Type = 16
	TypeConsumerControl             Type = 17
	TypeConnectionControl           Type = 18
	TypeProducerAck                 Type = 19
	TypeMessagePull                 Type = 20
	TypeMessageDispatch             Type = 21
	TypeMessageAck                  Type = 22
	TypeMessage                     Type = 23
	TypeBytesMessage                Type = 24
	TypeMapMessage                  Type = 25
	TypeObjectMessage               Type = 26
	TypeStreamMessage               Type = 27
	TypeTextMessage                 Type = 28
	TypeBlobMessage                 Type = 29
	TypeResponse                    Type = 30
	TypeExceptionResponse           Type = 31
	TypeDataResponse                Type = 32
	TypeDataArrayResponse           Type = 33
	TypeIntegerResponse             Type = 34
	TypeDiscoveryEvent              Type = 40
	TypeJournalTopicAck             Type = 50
	TypeJournalQueueAck             Type = 52
	TypeJournalTrace                Type = 53
	TypeJournalTransaction          Type = 54
	TypeSubscriptionInfo            Type = 55
	TypePartialCommand              Type = 60
	TypeLastPartialCommand          Type = 61
	TypeReplayCommand               Type = 65
	TypeMessageDispatchNotification Type = 90
	TypeNetworkBridgeFilter         Type = 91
	TypeBrokerSubscriptionInfo      Type = 92
	TypeQueue                       Type = 100
	TypeTopic                       Type = 101
	TypeTempQueue                   Type = 102
	TypeTempTopic                   Type = 103
	TypeMessageID                   Type = 110
	TypeLocalTransactionID          Type = 111
	TypeXATransactionID             Type = 112
	TypeConnectionID                Type = 120
	TypeSessionID                   Type = 121
	TypeConsumerID                  Type = 122
	TypeProducerID                  Type = 123
	TypeBrokerID                    Type = 124
)

// kinds holds, for each type, its name in ActiveMQ, the version that introduced it, and a
// constructor.
var kinds = [256]struct {
	name  string
	since int32
	empty func() Data
}{
	TypeWireFormatInfo:              {"WireFormatInfo", 1, func() Data { return new(WireFormatInfo) }},
	TypeBrokerInfo:                  {"BrokerInfo", 1, func() Data { return new(BrokerInfo) }},
	TypeConnectionInfo:              {"ConnectionInfo", 1, func() Data { return new(ConnectionInfo) }},
	TypeSessionInfo:                 {"SessionInfo", 1, func() Data { return new(SessionInfo) }},
	TypeConsumerInfo:                {"ConsumerInfo", 1, func() Data { return new(ConsumerInfo) }},
	TypeProducerInfo:                {"ProducerInfo", 1, func() Data { return new(ProducerInfo) }},
	TypeTransactionInfo:             {"TransactionInfo", 1, func() Data { return new(TransactionInfo) }},
	TypeDestinationInfo:             {"DestinationInfo", 1, func() Data { return new(DestinationInfo) }},
	TypeRemoveSubscriptionInfo:      {"RemoveSubscriptionInfo", 1, func() Data { return new(RemoveSubscriptionInfo) }},
	TypeKeepAliveInfo:               {"KeepAliveInfo", 1, func() Data { return new(KeepAliveInfo) }},
	TypeShutdownInfo:                {"ShutdownInfo", 1, func() Data { return new(ShutdownInfo) }},
	TypeRemoveInfo:                  {"RemoveInfo", 1, func() Data { return new(RemoveInfo) }},
	TypeControlCommand:              {"ControlCommand", 1, func() Data { return new(ControlCommand) }},
	TypeFlushCommand:                {"FlushCommand", 1, func() Data { return new(FlushCommand) }},
	TypeConnectionError:             {"ConnectionError", 1, func() Data { return new(ConnectionError) }},
	TypeConsumerControl:             {"ConsumerControl", 1, func() Data { return new(ConsumerControl) }},
	TypeConnectionControl:           {"ConnectionControl", 1, func() Data { return new(ConnectionControl) }},
	TypeProducerAck:                 {"ProducerAck", 3, func() Data { return new(ProducerAck) }},
	TypeMessagePull:                 {"MessagePull", 2, func() Data { return new(MessagePull) }},
	TypeMessageDispatch:             {"MessageDispatch", 1, func() Data { return new(MessageDispatch) }},
	TypeMessageAck:                  {"MessageAck", 1, func() Data { return new(MessageAck) }},
	TypeMessage:                     {"ActiveMQMessage", 1, func() Data { return &Message{Kind: TypeMessage} }},
	TypeBytesMessage:                {"ActiveMQBytesMessage", 1, func() Data { return &Message{Kind: TypeBytesMessage} }},
	TypeMapMessage:                  {"ActiveMQMapMessage", 1, func() Data { return &Message{Kind: TypeMapMessage} }},
	TypeObjectMessage:               {"ActiveMQObjectMessage", 1, func() Data { return &Message{Kind: TypeObjectMessage} }},
	TypeStreamMessage:               {"ActiveMQStreamMessage", 1, func() Data { return &Message{Kind: TypeStreamMessage} }},
	TypeTextMessage:                 {"ActiveMQTextMessage", 1, func() Data { return &Message{Kind: TypeTextMessage} }},
	TypeBlobMessage:                 {"ActiveMQBlobMessage", 3, func() Data { return &Message{Kind: TypeBlobMessage} }},
	TypeResponse:                    {"Response", 1, func() Data { return new(Response) }},
	TypeExceptionResponse:           {"ExceptionResponse", 1, func() Data { return new(ExceptionResponse) }},
	TypeDataResponse:                {"DataResponse", 1, func() Data { return new(DataResponse) }},
	TypeDataArrayResponse:           {"DataArrayResponse", 1, func() Data { return new(DataArrayResponse) }},
	TypeIntegerResponse:             {"IntegerResponse", 1, func() Data { return new(IntegerResponse) }},
	TypeDiscoveryEvent:              {"DiscoveryEvent", 1, func() Data { return new(DiscoveryEvent) }},
	TypeJournalTopicAck:             {"JournalTopicAck", 1, func() Data { return new(JournalTopicAck) }},
	TypeJournalQueueAck:             {"JournalQueueAck", 1, func() Data { return new(JournalQueueAck) }},
	TypeJournalTrace:                {"JournalTrace", 1, func() Data { return new(JournalTrace) }},
	TypeJournalTransaction:          {"JournalTransaction", 1, func() Data { return new(JournalTransaction) }},
	TypeSubscriptionInfo:            {"SubscriptionInfo", 1, func() Data { return new(SubscriptionInfo) }},
	TypePartialCommand:              {"PartialCommand", 1, func() Data { return new(PartialCommand) }},
	TypeLastPartialCommand:          {"LastPartialCommand", 1, func() Data { return &PartialCommand{Last: true} }},
	TypeReplayCommand:               {"ReplayCommand", 1, func() Data { return new(ReplayCommand) }},
	TypeMessageDispatchNotification: {"MessageDispatchNotification", 1, func() Data { return new(MessageDispatchNotification) }},
	TypeNetworkBridgeFilter:         {"NetworkBridgeFilter", 1, func() Data { return new(NetworkBridgeFilter) }},
	TypeBrokerSubscriptionInfo:      {"BrokerSubscriptionInfo", 12, func() Data { return new(BrokerSubscriptionInfo) }},
	TypeQueue:                       {"ActiveMQQueue", 1, func() Data { return &Destination{Kind: TypeQueue} }},
	TypeTopic:                       {"ActiveMQTopic", 1, func() Data { return &Destination{Kind: TypeTopic} }},
	TypeTempQueue:                   {"ActiveMQTempQueue", 1, func() Data { return &Destination{Kind: TypeTempQueue} }},
	TypeTempTopic:                   {"ActiveMQTempTopic", 1, func() Data { return &Destination{Kind: TypeTempTopic} }},
	TypeMessageID:                   {"MessageId", 1, func() Data { return new(MessageID) }},
	TypeLocalTransactionID:          {"LocalTransactionId", 1, func() Data { return new(LocalTransactionID) }},
	TypeXATransactionID:             {"XATransactionId", 1, func() Data { return new(XATransactionID) }},
	TypeConnectionID:                {"ConnectionId", 1, func() Data { return new(ConnectionID) }},
	TypeSessionID:                   {"SessionId", 1, func() Data { return new(SessionID) }},
	TypeConsumerID:                  {"ConsumerId", 1, func() Data { return new(ConsumerID) }},
	TypeProducerID:                  {"ProducerId", 1, func() Data { return new(ProducerID) }},
	TypeBrokerID:                    {"BrokerId", 1, func() Data { return new(BrokerID) }},
}

// String returns the name that ActiveMQ gives the type.
func (t Type) String() string {
	if n := kinds[t].name; n != "" {
		return n
	}
	return "type " + strconv.Itoa(int(t))
}
