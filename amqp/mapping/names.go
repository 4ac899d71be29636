package mapping

import (
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/internal/payload/jms"
)

const defaultPriority = 4

// The properties that stand for what JMS does not know [ActiveMQ AmqpMessageSupport].
const (
	prefix              = "JMS_AMQP_"
	propNative          = jms.PropNative
	propFormat          = prefix + "MESSAGE_FORMAT"
	propEncoding        = jms.PropEncoding
	propHeader          = prefix + "HEADER"
	propProperties      = prefix + "PROPERTIES"
	propFirstAcquirer   = prefix + "FirstAcquirer"
	propContentType     = prefix + "ContentType"
	propContentEncoding = prefix + "ContentEncoding"
	propReplyToGroupID  = prefix + "ReplyToGroupID"
	prefixDelivery      = prefix + "DA_"
	prefixAnnotation    = prefix + "MA_"
	prefixFooter        = prefix + "FT_"
)

// The annotations that JMS clients of AMQP write and read.
const (
	annotationDestination wire.Symbol = "x-opt-jms-dest"
	annotationReplyTo     wire.Symbol = "x-opt-jms-reply-to"
	annotationType        wire.Symbol = "x-opt-jms-msg-type"
)

// scheduled begins the names of the properties that ask for a later delivery.
const scheduled = "AMQ_SCHEDULED_"
