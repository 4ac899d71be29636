package config

var statisticsKeys = []Key{
	{Name: "messaging.statistics", XML: []string{pathPlugins + "/statisticsBrokerPlugin"}, Type: "element", Without: "requests are ordinary messages",
		set: func(t *target, _ string) (string, error) {
			t.cfg.Messaging.Statistics = true
			return "", nil
		},
		Doc: "Answers messages to `ActiveMQ.Statistics.Broker`, `ActiveMQ.Statistics.Destination.NAME` and `ActiveMQ.Statistics.Subscription` with [statistics](../management.md#statistics-by-message)."},
}
