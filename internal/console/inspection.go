package console

import (
	"time"

	"github.com/quorate/quorate/internal/security/protection"
)

// An Inspection holds the facts about one node and its machine that "quorate doctor" judges. It contains no secret.
type Inspection struct {
	Warnings   []string   `json:"warnings,omitempty"`   // settings in the configuration files that are ignored or need attention
	Unloadable string     `json:"unloadable,omitempty"` // why the configuration files cannot be loaded
	Pending    ConfigDiff `json:"pending,omitzero"`     // changes in the files that are not in effect

	Protections    protection.Set `json:"protections,omitempty"` // logins, permissions or both
	Token          bool           `json:"token"`                 // the node has a security token
	PlainPorts     []string       `json:"plainPorts,omitempty"`  // addresses without TLS that other machines can reach
	ExposedSecrets []string       `json:"exposedSecrets,omitempty"`
	Certificates   []Certificate  `json:"certificates,omitempty"`

	RoundTrips map[string]int64 `json:"roundTripMillis,omitempty"`  // to each connected slave; only on the master
	ClockAhead int64            `json:"clockAheadMillis,omitempty"` // of the machine's clock, if the node uses the time of other nodes instead

	SetAside []string `json:"setAside,omitempty"` // directories with old data, which no erasure reaches

	FileServer      string `json:"fileServer,omitempty"` // the host that has the store, if that is on a network file system
	DiskSize        int64  `json:"diskSizeBytes"`        // -1 if unknown
	DiskRoom        int64  `json:"diskRoomBytes"`        // available for messages
	MemoryLimit     int64  `json:"memoryLimitBytes"`     // broker.memory
	Memory          int64  `json:"memoryBytes"`          // of the container, service or machine; 0 if unknown
	OpenFilesLimit  int    `json:"openFilesLimit"`
	ConnectionLimit int    `json:"connectionLimit"` // client connections that OpenFilesLimit allows
}

// A Certificate describes a TLS certificate that a node presents.
type Certificate struct {
	Subject string    `json:"subject"`
	Expires time.Time `json:"expires"`
}
