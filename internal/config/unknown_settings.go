package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Some parts of the file decide which messages are kept and who receives them. In these strict
// parts, the loader refuses an unknown element or a misspelt attribute, unless it is known to be harmless.

var strictParts = []string{"broker/destinationPolicy", pathDestinations, pathPlugins, pathInterceptors, pathNetworks, "broker/sslContext"}

const mayProtect = "it may decide which messages are kept or who receives them"

// harmlessNames are the settings, besides those in tuning, whose defaults lose no message and grant no access.
var harmlessNames = regexp.MustCompile(`^(advisory.*|window.*|slowConsumerStrategy|messageGroupMapFactory|pendingMessageLimitStrategy|producerFlowControl|` +
	`maxQueue(Messages|Bytes)|overflow|(initialR|r)edeliveryDelay|backOffMultiplier|useExponentialBackOff|` +
	`gcInactiveDestinations|prioritizedMessages|useConsumerPriority|decreaseNetworkConsumerPriority|enableAudit|runtimeConfigurationPlugin|statisticsBrokerPlugin)$`)

// annotations are the attributes and elements that describe a bean or its life cycle, and set none of its properties.
var annotations = strings.Fields("id description comment note meta qualifier primary scope singleton lazy-init depends-on dependency-check init-method destroy-method autowire-candidate")

// isStrict reports whether the element at path is in a strict part.
func isStrict(path string) bool {
	return slices.ContainsFunc(strictParts, func(part string) bool { return strings.HasPrefix(path+"/", part+"/") }) &&
		(path == pathPrefetchRate || !slices.ContainsFunc(strings.Split(path, "/"), harmlessNames.MatchString)) // the default multiplier evicts messages
}

// matters reports whether the loader must understand an attribute or a child of the element at path.
// A misspelt name counts as the name that it resembles.
func matters(path, name string) bool {
	if !isStrict(path) || slices.Contains(annotations, name) {
		return false
	}
	return !isHarmless(path, cmp.Or(nearest(name, append(knownUnder(path, "@"), knownUnder(path, "/")...)), name))
}

// isHarmless reports whether an attribute or a child of the element at path is known to be dispensable.
func isHarmless(path, name string) bool {
	r, known := attributeRule(path + "@" + name)
	if !known {
		r = elements[path+"/"+name]
	}
	return r.leaf && (r.verdict == Ignored || r.verdict == Mapped) || slices.Contains(tuning, name) || harmlessNames.MatchString(name)
}

// restricts matches the settings outside the strict parts that restrict access.
var restricts = regexp.MustCompile(`(?i)ClientAuth|allowedOrigins|auto\.protocols|transport\.enabled|populateJMSXUserID|rejectDurableConsumers|autoStart|securityToken|zkPassword|zkSecure`)
