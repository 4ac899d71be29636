package mqtt

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A violation is a packet that must end the connection.
type violation struct {
	first byte
	rest  string       // "§" stands for empty properties, and "¶" for the protocol name and level
	code  wire.Code    // reason code of the MQTT 5 DISCONNECT; 0 if the packet is the first of its connection
	only  wire.Version // 0: both versions
}

var violations = map[string]violation{
	"no-connect":             {first: 0xc0},
	"protocol-name":          {first: 0x10, rest: "\x00\x04HTTP\x04\x02\x00\x00§\x00\x01c"},
	"connect-reserved-flag":  {first: 0x10, rest: "¶\x03\x00\x00§\x00\x01c"},
	"no-client-id":           {first: 0x10, rest: "¶\x02\x00\x00§"},
	"client-id-with-null":    {first: 0x10, rest: "¶\x02\x00\x00§\x00\x01\x00"},
	"client-id-not-utf8":     {first: 0x10, rest: "¶\x02\x00\x00§\x00\x01\xff", only: wire.V5},
	"will-missing":           {first: 0x10, rest: "¶\x06\x00\x00§\x00\x01c"},
	"will-without-flag":      {first: 0x10, rest: "¶\x02\x00\x00§\x00\x01c§\x00\x01w\x00\x00"},
	"will-qos-without-will":  {first: 0x10, rest: "¶\x0a\x00\x00§\x00\x01c"},
	"will-retain-no-will":    {first: 0x10, rest: "¶\x22\x00\x00§\x00\x01c"},
	"will-qos-3":             {first: 0x10, rest: "¶\x1e\x00\x00§\x00\x01c§\x00\x01w\x00\x00"},
	"will-topic-with-null":   {first: 0x10, rest: "¶\x06\x00\x00§\x00\x01c§\x00\x01\x00\x00\x00"},
	"will-topic-not-utf8":    {first: 0x10, rest: "¶\x06\x00\x00§\x00\x01c§\x00\x01\xff\x00\x00", only: wire.V5},
	"user-missing":           {first: 0x10, rest: "¶\x82\x00\x00§\x00\x01c"},
	"user-without-flag":      {first: 0x10, rest: "¶\x02\x00\x00§\x00\x01c\x00\x01u"},
	"user-not-utf8":          {first: 0x10, rest: "¶\x82\x00\x00§\x00\x01c\x00\x01\xff", only: wire.V5},
	"password-missing":       {first: 0x10, rest: "¶\xc2\x00\x00§\x00\x01c\x00\x01u"},
	"password-without-flag":  {first: 0x10, rest: "¶\x82\x00\x00§\x00\x01c\x00\x01u\x00\x01p"},
	"password-without-user":  {first: 0x10, rest: "¶\x42\x00\x00§\x00\x01c\x00\x01p", only: wire.V311},
	"second-connect":         {0x10, "¶\x02\x00\x00§\x00\x01c", wire.ProtocolError, 0},
	"ping-flags":             {0xc1, "", wire.Malformed, 0},
	"pubrel-flags":           {0x60, "\x00\x01", wire.Malformed, 0},
	"subscribe-flags":        {0x80, "\x00\x01§\x00\x01t\x00", wire.Malformed, 0},
	"unsubscribe-flags":      {0xa0, "\x00\x01§\x00\x01t", wire.Malformed, 0},
	"disconnect-flags":       {0xe1, "", wire.Malformed, 0},
	"auth-flags":             {0xf1, "", wire.Malformed, wire.V5},
	"auth-without-method":    {0xf0, "\x19\x00", wire.ProtocolError, wire.V5},
	"publish-qos-3":          {0x36, "\x00\x01t\x00\x01§", wire.Malformed, 0},
	"publish-id-0":           {0x32, "\x00\x01t\x00\x00§", wire.Malformed, 0},
	"subscribe-id-0":         {0x82, "\x00\x00§\x00\x01t\x00", wire.Malformed, 0},
	"topic-empty":            {0x30, "\x00\x00§", wire.InvalidTopic, 0},
	"topic-with-null":        {0x30, "\x00\x01\x00§", wire.Malformed, 0},
	"topic-with-surrogate":   {0x30, "\x00\x03\xed\xa0\x80§", wire.Malformed, wire.V5},
	"topic-with-wildcard":    {0x30, "\x00\x03a/+§", wire.InvalidTopic, 0},
	"property-name-not-utf8": {0x30, "\x00\x01t\x06\x26\x00\x01\xff\x00\x00", wire.Malformed, wire.V5},
	"property-value-null":    {0x30, "\x00\x01t\x06\x26\x00\x00\x00\x01\x00", wire.Malformed, wire.V5},
	"content-type-not-utf8":  {0x30, "\x00\x01t\x04\x03\x00\x01\xff", wire.Malformed, wire.V5},
	"response-not-utf8":      {0x30, "\x00\x01t\x04\x08\x00\x01\xff", wire.Malformed, wire.V5},
	"response-with-wildcard": {0x30, "\x00\x01t\x04\x08\x00\x01#", wire.ProtocolError, wire.V5},
	"publish-subscription":   {0x30, "\x00\x01t\x02\x0b\x01", wire.ProtocolError, wire.V5},
	"alias-0":                {0x30, "\x00\x01t\x03\x23\x00\x00", wire.InvalidAlias, wire.V5},
	"alias-too-high":         {0x30, "\x00\x01t\x03\x23\x00\x41", wire.InvalidAlias, wire.V5},
	"subscribe-no-filter":    {0x82, "\x00\x01§", wire.Malformed, 0},
	"subscribe-reserved":     {0x82, "\x00\x01§\x00\x01t\x40", wire.Malformed, 0},
	"subscribe-qos-3":        {0x82, "\x00\x01§\x00\x01t\x03", wire.Malformed, 0},
	"filter-empty":           {0x82, "\x00\x01§\x00\x00\x00", wire.InvalidFilter, 0},
	"filter-with-null":       {0x82, "\x00\x01§\x00\x01\x00\x00", wire.Malformed, 0},
	"filter-not-utf8":        {0x82, "\x00\x01§\x00\x01\xff\x00", wire.Malformed, wire.V5},
	"hash-not-last":          {0x82, "\x00\x01§\x00\x03#/a\x00", wire.InvalidFilter, 0},
	"hash-within-level":      {0x82, "\x00\x01§\x00\x02a#\x00", wire.InvalidFilter, 0},
	"plus-within-level":      {0x82, "\x00\x01§\x00\x02a+\x00", wire.InvalidFilter, 0},
	"share-name-wildcard":    {0x82, "\x00\x01§\x00\x0b$share/g+/t\x00", wire.InvalidFilter, wire.V5},
	"shared-no-local":        {0x82, "\x00\x01§\x00\x0a$share/g/t\x04", wire.ProtocolError, wire.V5},
	"unsubscribe-no-filter":  {0xa2, "\x00\x01§", wire.Malformed, 0},
	"unsubscribe-not-utf8":   {0xa2, "\x00\x01§\x00\x01\xff", wire.Malformed, wire.V5},
}

var versions = []wire.Version{wire.V311, wire.V5}

// rawPacket builds a packet of less than 128 bytes without the codec.
func rawPacket(v wire.Version, first byte, rest string) []byte {
	properties := map[wire.Version]string{wire.V5: "\x00"}[v]
	rest = strings.NewReplacer("§", properties, "¶", "\x00\x04MQTT"+string(rune(v))).Replace(rest)
	return slices.Concat([]byte{first, byte(len(rest))}, []byte(rest))
}

func TestViolations(t *testing.T) {
	for name, c := range violations {
		for _, v := range versions {
			if c.only != 0 && c.only != v {
				continue
			}
			solo.Run(t, name+"/"+v.String(), func(t *testing.T) {
				_, address := serve(t, master.Config{}, Options{})
				p := dial(t, address, v)
				if c.code != 0 {
					p.send(&wire.Connect{Version: v, Clean: true})
					want[*wire.Connack](p)
				}
				if _, err := p.Write(rawPacket(v, c.first, c.rest)); err != nil {
					t.Fatal(err)
				}
				if c.code != 0 && v == wire.V5 {
					if d := want[*wire.Disconnect](p); d.Code != c.code || d.Properties.Has(wire.SessionExpiry) {
						t.Errorf("DISCONNECT with code %s and %+v, want code %s", d.Code, d.Properties, c.code)
					}
				}
				p.wantEnd()
			})
		}
	}
}

// A client repeats its unconfirmed messages with each attempt to send the bad one.
func TestMessagesBeforeABadPacketAreConfirmed(t *testing.T) {
	for name, bad := range map[string]wire.Packet{
		"too large": &wire.Publish{Topic: "t", Payload: make([]byte, 2000)},
		"wildcard":  &wire.Publish{Topic: "t/#"},
		"filter":    &wire.Subscribe{ID: 2, Filters: []wire.Filter{{Topic: "#/t"}}},
		"sequence":  &wire.Ping{Kind: wire.TypePingresp},
	} {
		t.Run(name, func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				_, address := serve(t, master.Config{}, Options{MaxPacket: 1000})
				p, _ := login(t, address, "device")
				p.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: true, Payload: []byte("waits for the log")}, bad)
				p.wantAck(wire.TypePuback)
				p.wantEnd()
			})
		})
	}
}

func TestBadPacketBehindABlockedPublish(t *testing.T) {
	for _, route := range []string{"master", "edge"} {
		for _, outcome := range []string{"unblocked", "still blocked"} {
			inCluster(t, route+"/"+outcome, blocking(), func(c *cluster) {
				p := c.login(map[string]*solo.Edge{"edge": c.a}[route], "device")
				p.publish(fullTopic, "fits")
				p.publish("t", "creates the topic")
				synctest.Wait()
				c.Hold(true, false)
				p.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: true, Payload: []byte("waits for the log")}, &wire.Publish{Topic: fullTopic, QoS: 1, ID: 2})
				if _, err := p.Write(rawPacket(p.v, 0xc1, "")); err != nil {
					c.t.Fatal(err)
				}
				pass(time.Second)
				c.Hold(false, false)
				if p.wantAck(wire.TypePuback); outcome == "unblocked" {
					if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
						c.t.Fatal(err)
					}
					p.wantAck(wire.TypePuback)
				}
				p.wantEnd()
			})
		}
	}
}
