package message

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
)

// clusterName matches the part of a cluster's ID that depends on its brokerName.
var clusterName = regexp.MustCompile(`(?s)^ID:.*-[0-9]+-([0-9]{13}-0:1)$`)

// BrokerMark identifies the cluster with an ID while it has a brokerName. The name counts, because the copies of one store
// differ in nothing else. The ID may be from a time when the cluster had another name. The names of stored
// subscriptions contain the result.
func BrokerMark(id, name string) string {
	sum := sha256.Sum256([]byte(clusterName.ReplaceAllString(id, "$1") + "\n" + name))
	return hex.EncodeToString(sum[:4])
}
