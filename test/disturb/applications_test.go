package disturb

import (
	"slices"
	"strings"
)

// An application is a row of the table. Its name is also the name of its destination, and selects its code in its program.
type application struct {
	name     string
	program  programKind
	dialect  dialect
	role     role
	settings []string // system properties of a Spring Boot application
}

// A role says how messages travel between an application and the counterpart.
type role int

const (
	queueConsumer     role = iota
	durableSubscriber      // its client id and its subscription have the application's name
	device                 // an MQTT session with QoS 1
	subscriber             // an ordinary subscription
	mover                  // passes each message on to the queue NAME.out in a transaction
	sender                 // sends to the queue NAME.out
	requester              // sends requests, and receives the replies on a temporary queue
)

// A dialect says how an application reaches the broker.
type dialect int

const (
	tcp      dialect = iota // the URL tcp://; the application connects again after an exception
	failover                // a failover: URL without options
	amqp                    // the same for Qpid JMS
	stomp
	mqtt
	bridged // STOMP to a second broker of the same product, which has a duplex network connector
)

var pool = []string{"-Dspring.activemq.pool.enabled=true"}

var applications = []application{
	{name: "tcp-queue", program: plainJava, dialect: tcp, role: queueConsumer},
	{name: "tcp-durable", program: plainJava, dialect: tcp, role: durableSubscriber},
	{name: "tcp-topic", program: plainJava, dialect: tcp, role: subscriber},
	{name: "tcp-request", program: plainJava, dialect: tcp, role: requester},
	{name: "tcp-sender", program: plainJava, dialect: tcp, role: sender},
	{name: "failover-queue", program: plainJava, dialect: failover, role: queueConsumer},
	{name: "failover-durable", program: plainJava, dialect: failover, role: durableSubscriber},
	{name: "failover-topic", program: plainJava, dialect: failover, role: subscriber},
	{name: "failover-request", program: plainJava, dialect: failover, role: requester},
	{name: "failover-sender", program: plainJava, dialect: failover, role: sender},
	{name: "boot", program: springBoot, dialect: failover, role: mover},
	{name: "boot-pool", program: springBoot, dialect: failover, role: mover, settings: pool},
	{name: "narayana", program: plainJava, dialect: failover, role: mover},
	{name: "atomikos", program: plainJava, dialect: failover, role: mover},
	{name: "bean", program: plainJava, dialect: failover, role: queueConsumer},
	{name: "qpid-queue", program: plainJava, dialect: amqp, role: queueConsumer},
	{name: "qpid-topic", program: plainJava, dialect: amqp, role: subscriber},
	{name: "stomp", program: python, dialect: stomp, role: queueConsumer},
	{name: "mqtt", program: python, dialect: mqtt, role: device},
	{name: "bridge-queue", program: python, dialect: bridged, role: queueConsumer},
	{name: "bridge-topic", program: python, dialect: bridged, role: subscriber},
}

// shop is the application of TestFailovers.
var shop = application{name: "shop", program: springBoot, dialect: failover, role: mover, settings: slices.Concat(pool, []string{
	"-Dspring.jms.listener.session.transacted=true", "-Dspring.jms.listener.min-concurrency=10", "-Dspring.jms.listener.max-concurrency=10",
})}

// fed reports whether the counterpart sends the application's messages.
func (a application) fed() bool { return a.role != sender && a.role != requester }

// volatile reports whether the application's messages end with its connection.
func (a application) volatile() bool { return a.role == subscriber || a.role == requester }

// destination returns the STOMP name of the destination that feeds the application.
func (a application) destination() string {
	if a.role == durableSubscriber || a.role == device || a.role == subscriber {
		return "/topic/" + a.name
	}
	return "/queue/" + a.name
}

// url returns the argument with which the application finds the brokers.
func (a application) url(to addresses) string {
	switch a.dialect {
	case tcp:
		return urls("tcp", to.openWire) // the application tries them in turn
	case failover:
		return "failover:(" + urls("tcp", to.openWire) + ")"
	case amqp:
		return "failover:(" + urls("amqp", to.amqp) + ")"
	case mqtt:
		return strings.Join(to.mqtt, ",")
	default:
		return strings.Join(to.stomp, ",")
	}
}

func urls(scheme string, addresses []string) string {
	return scheme + "://" + strings.Join(addresses, ","+scheme+"://")
}
