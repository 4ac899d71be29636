package mapping

import (
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
)

const defaultPriority = 4

// These properties hold AMQP values that have no JMS equivalent [ActiveMQ AmqpMessageSupport].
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

// These annotations are written and read by JMS clients that use AMQP.
const (
	annotationDestination wire.Symbol = "x-opt-jms-dest"
	annotationReplyTo     wire.Symbol = "x-opt-jms-reply-to"
	annotationType        wire.Symbol = "x-opt-jms-msg-type"
)

// prefixScheduled is the name prefix of the properties that schedule a message.
const prefixScheduled = "AMQ_SCHEDULED_"
