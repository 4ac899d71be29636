package config

import (
	"fmt"
	"slices"
	"strings"
)

// clusterAttributes are the attributes of <replicatedLevelDB> that only a cluster has.
var clusterAttributes = strings.Fields("replicas zkAddress zkPath zkPassword zkSessionTimeout zkSessionTmeout zkSecure peers securityToken follow")

// clusterInSingleStore returns the reason to refuse an unreplicated store that has cluster
// settings, or "". With such a file, every machine would start as an independent master.
func clusterInSingleStore(store *element) string {
	subject := clusterPart(store)
	if subject == "" {
		return ""
	}
	return fmt.Sprintf("%s configures a cluster, but <%s> is not replicated, so every node would be a master: write <replicatedLevelDB> directly in <persistenceAdapter>", subject, store.name)
}

// clusterPart returns the first attribute or element in e that belongs to a cluster.
func clusterPart(e *element) string {
	if e.name == "replicatedLevelDB" {
		return "<replicatedLevelDB>"
	}
	for _, a := range e.attrs {
		if slices.ContainsFunc(clusterAttributes, func(c string) bool { return distance(strings.ToLower(c), strings.ToLower(a.name)) <= 1 }) {
			return clip(a.name)
		}
	}
	for _, c := range e.children {
		if subject := clusterPart(c); subject != "" {
			return subject
		}
	}
	return ""
}
