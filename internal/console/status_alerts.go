package console

import (
	"fmt"
	"strings"
)

// An Alert says what a condition of the cluster means for clients, and what to do.
type Alert struct {
	Code   string `json:"code"`             // outage, failed, standby, fragile, degraded or bridges
	Severe bool   `json:"severe,omitempty"` // the node that answers cannot reach the messages
	Effect string `json:"effect"`
	Cause  string `json:"cause,omitempty"`
	Remedy string `json:"remedy"`
}

// Assess returns the alerts that follow from the status, the most urgent first. Only the master knows the bridges.
func (s *Status) Assess() []Alert {
	switch {
	case s.Site != nil:
		return []Alert{s.standbyAlert()}
	case s.Role == Failed:
		return []Alert{{Code: "failed", Severe: true, Effect: s.Node + " has failed, and serves no clients.", Cause: sentence(s.Reason),
			Remedy: "Correct the cause, and restart the node. If the cluster has other nodes, their consoles show whether they serve the clients."}}
	case s.Master == "" || s.Master == s.Node && !s.Ready:
		return []Alert{s.outageAlert()}
	}
	return append(s.memberAlerts(), s.bridgeAlerts()...)
}

func (s *Status) standbyAlert() Alert {
	if s.Ready {
		return Alert{Code: "standby", Effect: "This node is a standby, and serves no clients.",
			Remedy: "Manage the messages in the console of the primary site. If that site is lost, run quorate site promote."}
	}
	return Alert{Code: "standby", Severe: true, Effect: "This standby is not replicating, so a promotion could lose messages.", Cause: sentence(s.Reason),
		Remedy: "Check the primary site and the network. If that site is lost, run quorate site promote."}
}

func (s *Status) outageAlert() Alert {
	a := Alert{Code: "outage", Severe: true, Effect: "Clients cannot send or receive messages, because there is no master.", Cause: sentence(s.Reason),
		Remedy: "Service resumes by itself when a master is elected. If that takes more than a few seconds, read the logs of the nodes."}
	working, absent := s.attendance()
	if len(absent) > 0 && working < s.Quorum {
		a.Remedy = fmt.Sprintf("Start or reconnect %d of these nodes: %s. Service then resumes by itself, and no confirmed persistent message is lost. "+
			"If they are running, only this node may be cut off, so open their consoles. If their disks are lost, see quorate cluster recover --help.",
			s.Quorum-working, strings.Join(absent, ", "))
	}
	return a
}

func (s *Status) memberAlerts() []Alert {
	working, absent := s.attendance()
	if len(absent) == 0 {
		return nil
	}
	a := Alert{Code: "fragile", Effect: "Clients are served, but one more failure would stop the cluster.",
		Cause:  fmt.Sprintf("Not replicating: %s. The cluster needs %d of its %d nodes.", strings.Join(absent, ", "), s.Quorum, s.Replicas),
		Remedy: "Start or repair these nodes, and let them catch up before you stop another one."}
	if working > s.Quorum {
		a.Code, a.Effect = "degraded", "Clients are served, but the cluster tolerates fewer failures than usual."
	}
	return []Alert{a}
}

// attendance returns the number of members that can confirm a message, and the names of the others.
func (s *Status) attendance() (working int, absent []string) {
	for _, m := range s.Members {
		switch {
		case !m.Up, m.Vacant, m.Diverged, m.Role == Failed, m.Learning && s.Master != "":
			absent = append(absent, m.MemberName)
		default:
			working++
		}
	}
	return working, absent
}

func (s *Status) bridgeAlerts() []Alert {
	down := 0
	for _, b := range s.Bridges {
		if !b.Connected || b.Blocked {
			down++
		}
	}
	if down == 0 {
		return nil
	}
	which := fmt.Sprintf("%d of %d network bridges are", down, len(s.Bridges))
	if down == len(s.Bridges) {
		which = "All network bridges are"
	} else if down == 1 {
		which = fmt.Sprintf("1 of %d network bridges is", len(s.Bridges))
	}
	return []Alert{{Code: "bridges", Effect: which + " down or blocked, so messages for remote consumers wait here.",
		Remedy: "Check the remote brokers and the network. The page Bridges has the reasons. A bridge reconnects by itself."}}
}

// sentence ends a reason with a full stop. It keeps the first letter, which may belong to a name.
func sentence(reason string) string {
	if reason == "" {
		return ""
	}
	return "Reason: " + strings.TrimSuffix(reason, ".") + "."
}
