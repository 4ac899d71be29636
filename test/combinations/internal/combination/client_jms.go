package combination

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A jmsClient is a connection of ActiveMQ's Java client with one session. It runs in the Java
// program Clients.
type jmsClient struct {
	jvm  *jvm
	name string
}

const (
	// jmsAttempts is how often the Java client delivers a message before it rejects it.
	jmsAttempts = 7
	clientDelay = 300 * time.Millisecond
)

func jmsURL(addr string, s Settings) string {
	var delay time.Duration
	if s.on("clientDelay") {
		delay = clientDelay
	}
	options := []string{
		fmt.Sprint("jms.redeliveryPolicy.initialRedeliveryDelay=", delay.Milliseconds()),
		fmt.Sprint("jms.redeliveryPolicy.redeliveryDelay=", delay.Milliseconds()),
		fmt.Sprint("jms.messagePrioritySupported=", s.on("prioritySupport")),
		fmt.Sprint("jms.optimizeAcknowledge=", s.on("optimizeAcknowledge")),
		fmt.Sprint("jms.nonBlockingRedelivery=", s.on("nonBlockingRedelivery")),
		fmt.Sprint("jms.transactedIndividualAck=", s.on("transactedIndividualAck")),
		fmt.Sprint("jms.useCompression=", s.on("compression")),
	}
	if !s.is("prefetch=default") {
		options = append(options, "jms.prefetchPolicy.all="+s.get("prefetch"))
	}
	if s.is("url=failover") {
		return "failover:(tcp://" + addr + ")?maxReconnectDelay=200&" + strings.Join(options, "&")
	}
	return "tcp://" + addr + "?" + strings.Join(options, "&")
}

// dialJMS connects a JMS client. mode is a value of the setting "ack" or "transaction" and selects
// the session mode.
func dialJMS(ctx context.Context, j *jvm, addr, mode, clientID string, s Settings) (*jmsClient, error) {
	c := &jmsClient{j, j.newName()}
	if err := c.do(ctx, "connect", jmsURL(addr, s), mode, clientID); err != nil {
		c.close(ctx)
		return nil, err
	}
	return c, nil
}

func (c *jmsClient) call(ctx context.Context, command string, args ...string) (string, error) {
	return c.jvm.call(ctx, append([]string{command, c.name}, args...)...)
}

func (c *jmsClient) do(ctx context.Context, command string, args ...string) error {
	_, err := c.call(ctx, command, args...)
	return err
}

func (c *jmsClient) send(ctx context.Context, m outgoing) (string, error) {
	args := []string{m.to.String(), m.body, strconv.Itoa(max(m.priority, 4)), fmt.Sprint(m.ttl.Milliseconds())}
	if m.group != "" {
		args = append(args, "JMSXGroupID", m.group)
	}
	for name, value := range m.properties {
		args = append(args, name, value)
	}
	return c.call(ctx, "send", args...)
}

func (c *jmsClient) subscribe(ctx context.Context, sub subscription) error {
	if sub.options.on("browser") {
		if err := c.do(ctx, "browse", sub.from.String()); err != nil {
			return err
		}
	}
	name := ""
	if sub.clientID != "" {
		name = subscriptionName
	}
	return c.do(ctx, "subscribe", sub.from.String(), name, sub.selector, strconv.FormatBool(sub.options.on("noLocal")))
}

func (c *jmsClient) receive(ctx context.Context, wait time.Duration) (string, error) {
	return c.call(ctx, "receive", fmt.Sprint(max(wait.Milliseconds(), 1)))
}

// prepare ends and prepares the open XA branch, and returns its name.
func (c *jmsClient) prepare(ctx context.Context) (string, error) { return c.call(ctx, "prepare") }

func (c *jmsClient) commit(ctx context.Context) error   { return c.do(ctx, "commit") }
func (c *jmsClient) rollback(ctx context.Context) error { return c.do(ctx, "rollback") }

func (c *jmsClient) close(ctx context.Context) {
	_ = c.do(ctx, "close") // the connection may be broken already
}
