package config

import (
	"slices"
	"strings"
)

// protocolKeys lists the keys of a connector that only some protocols use. The names omit "connector.".
var protocolKeys = []struct {
	protocols string   // for the report
	schemes   []string // schemes of the connectors that support these protocols
	keys      string
}{
	{"OpenWire", []string{"tcp", "auto"}, "maxInactivityDuration maxInactivityDurationInitalDelay useInactivityMonitor tightEncodingEnabled cacheEnabled version minmumWireFormatVersion"},
	{"OpenWire and AMQP", []string{"tcp", "amqp", "auto", "ws"}, "maximumProducersAllowedPerConnection warnOnRemoteClose"},
	{"OpenWire and MQTT", []string{"tcp", "mqtt", "auto", "ws"}, "updateClusterClients"},
	{"STOMP", []string{"stomp", "auto", "ws"}, "defaultHeartBeat hbGracePeriodMultiplier"},
	{"MQTT", []string{"mqtt", "auto", "ws"}, "defaultKeepAlive subscriptionStrategy activeMQSubscriptionPrefetch publishDollarTopics"},
	{"AMQP", []string{"amqp", "auto", "ws"}, "producerCredit transformer allowNonSaslConnections idleTimeout maxAmqpFrameSize"},
	{"auto://", []string{"auto"}, "protocols protocolDetectionTimeOut"},
	{"ws://", []string{"ws"}, "allowedOrigins"},
}

// withoutEffect returns the reason why the key that was just set has no effect, or "" if the key
// has an effect.
func (t *target) withoutEffect(k *Key) string {
	if name, ok := strings.CutPrefix(k.Name, "connector."); ok && t.conn != nil {
		for _, p := range protocolKeys {
			if slices.Contains(strings.Fields(p.keys), name) && !slices.Contains(p.schemes, t.conn.Scheme) {
				return "it applies only to " + p.protocols + " connectors"
			}
		}
	}
	if k.Name == "messaging.dropTemporaryTopics" && !t.cfg.Messaging.Policies.Drop.TempTopics {
		return "messages of temporary topics are never dead-lettered"
	}
	return ""
}

// ignoreExcludedProtocols changes findings of an auto:// connector to Ignored if their key applies
// only to protocols that auto.protocols excludes. It runs after all options have been read, because
// auto.protocols may come last in the URI.
func ignoreExcludedProtocols(c *Connector, findings []Finding) {
	if c.Scheme != "auto" {
		return
	}
	served := func(scheme string) bool { return slices.Contains(c.Speaks, scheme) }
	for i := range findings {
		f := &findings[i]
		name, ok := strings.CutPrefix(f.key, "connector.")
		if !ok || f.Verdict != Honoured && f.Verdict != Mapped {
			continue
		}
		for _, p := range protocolKeys {
			ofProtocols := slices.ContainsFunc(p.schemes, func(s string) bool { return slices.Contains(protocols["auto"].speaks, s) })
			if ofProtocols && slices.Contains(strings.Fields(p.keys), name) && !slices.ContainsFunc(p.schemes, served) {
				f.Verdict, f.Warning, f.Reason = Ignored, false, "it applies only to "+p.protocols+", which auto.protocols excludes"
			}
		}
	}
}
