package disturb

import (
	"strings"
	"testing"
	"time"
)

// A verdict compares a cell of Quorate with that of ActiveMQ.
type verdict string

const (
	asGood verdict = ""
	known  verdict = "known"
	worse  verdict = "WORSE"
)

const knownReason = `A client of three nodes is told to leave a silent master within seconds, and the cluster replaces such a master.
A long stall, a pause or a slow flush therefore ends connections that ActiveMQ keeps. The application may see the exceptions
and repeats of one reconnect. With tcp://, its ordinary subscription and its temporary queue end with the connection.
Any ordinary subscription misses what a new master confirms before the subscriber has moved there.`

// A tolerance is the amount by which a cell may exceed ActiveMQ's. There is none for dead letters, for stuck messages,
// or for the loss of a message that a queue or a durable subscription should keep.
type tolerance struct{ lost, repeated, exceptions int }

const (
	// pauseNoise covers the timers of the clients: Spring, for example, recovers every five seconds. A client that
	// doubles its delays adds noise in proportion to the pause.
	pauseNoise      = 5 * time.Second
	pauseNoiseShare = 4

	repeatsInFlight    = 2 // the message in work, and one whose acknowledgement was on its way
	exceptionsInFlight = 3 // Spring logs one failed transaction up to three times
)

// reconnect returns what the end of a connection can cost an application by chance, at either product.
func reconnect(a application) tolerance {
	t := tolerance{repeated: repeatsInFlight, exceptions: exceptionsInFlight}
	if a.role == mover { // its transaction excludes a repeat
		t.repeated = 0
	}
	if a.volatile() { // it misses the messages of a sender that has reconnected sooner
		t.lost = int(pauseNoise / pace)
	}
	return t
}

// judge defines "worse". It also names the measures that exceed ActiveMQ's.
func judge(d disturbance, p product, a application, ours, theirs cell) (verdict, string) {
	if a.role == requester { // Quorate keeps a reply without a requester as a dead letter, and ActiveMQ refuses it
		ours.lost, ours.dead = ours.lost+ours.dead, 0
		theirs.lost, theirs.dead = theirs.lost+theirs.dead, 0
	}
	var chance tolerance
	if d.nature == outage {
		chance = reconnect(a)
	}
	excess := ours.exceeds(theirs, chance)
	if excess == "" {
		return asGood, ""
	}
	if bySilence := d.nature == silence || d.silencesMaster; bySilence && p.nodes > 1 {
		designed := reconnect(a)
		endsWithConnection, endsWithMaster := a.dialect == tcp && a.volatile(), d.silencesMaster && a.role == subscriber
		if designed.lost = 0; endsWithConnection || endsWithMaster {
			designed.lost = ours.lost
		}
		if ours.exceeds(theirs, designed) == "" {
			return known, excess
		}
	}
	return worse, excess
}

func (c cell) exceeds(theirs cell, t tolerance) string {
	var measures []string
	note := func(measure string, exceeded bool) {
		if exceeded {
			measures = append(measures, measure)
		}
	}
	note("lost", c.lost > theirs.lost+t.lost)
	note("repeated", c.repeated > theirs.repeated+t.repeated)
	note("dead", c.dead > theirs.dead)
	note("stuck", c.stuck > theirs.stuck)
	note("exceptions", c.exceptions > theirs.exceptions+t.exceptions)
	note("pause", c.pause > theirs.pause+theirs.pause/pauseNoiseShare+pauseNoise)
	note("halted", c.halted && !theirs.halted)
	return strings.Join(measures, ", ")
}

// bad reports whether messages have suffered, or the application has not resumed.
func (c cell) bad() bool { return c.lost+c.repeated+c.dead+c.stuck > 0 || c.halted }

func TestJudge(t *testing.T) {
	var (
		queue    = application{dialect: failover, role: queueConsumer}
		topic    = application{dialect: failover, role: subscriber}
		request  = application{dialect: failover, role: requester}
		tcpQueue = application{dialect: tcp, role: queueConsumer}
		tcpTopic = application{dialect: tcp, role: subscriber}
	)
	for name, c := range map[string]struct {
		nature       nature
		product      product
		app          application
		ours, theirs cell
		want         verdict
	}{
		"a kill catches a message in flight":    {outage, oneNode, queue, cell{repeated: 1, exceptions: 1}, cell{}, asGood},
		"a kill repeats a backlog":              {outage, oneNode, queue, cell{repeated: 10}, cell{}, worse},
		"a kill repeats a transaction":          {outage, oneNode, shop, cell{repeated: 1}, cell{}, worse},
		"a kill loses one message of a queue":   {outage, threeNodes, queue, cell{lost: 1}, cell{}, worse},
		"a kill leaves one dead letter more":    {outage, oneNode, queue, cell{dead: 3}, cell{dead: 2}, worse},
		"a kill leaves one message stuck":       {outage, oneNode, queue, cell{stuck: 1}, cell{}, worse},
		"a subscriber returns after its sender": {outage, oneNode, topic, cell{lost: 5}, cell{lost: 1}, asGood},
		"a reply is dead instead of lost":       {outage, oneNode, request, cell{dead: 4}, cell{lost: 4}, asGood},
		"a reply is dead instead of delivered":  {silence, threeNodes, request, cell{dead: 1}, cell{}, worse},
		"a stall loses one message of a topic":  {silence, threeNodes, topic, cell{lost: 1}, cell{}, worse},
		"one node drops a client":               {silence, oneNode, tcpQueue, cell{exceptions: 1}, cell{}, worse},
		"three nodes drop a client":             {silence, threeNodes, tcpTopic, cell{lost: 90, exceptions: 1}, cell{}, known},
		"three nodes lose a queue's message":    {silence, threeNodes, tcpQueue, cell{lost: 1, exceptions: 1}, cell{}, worse},
		"a short stall drops a client":          {delay, threeNodes, tcpQueue, cell{exceptions: 1}, cell{}, worse},
		"a pause is a little longer":            {delay, oneNode, queue, cell{pause: 13 * time.Second}, cell{pause: 9 * time.Second}, asGood},
		"a pause is twice as long":              {delay, oneNode, queue, cell{pause: 18 * time.Second}, cell{pause: 9 * time.Second}, worse},
		"an application does not resume":        {delay, oneNode, queue, cell{pause: time.Minute, halted: true}, cell{pause: time.Minute}, worse},
	} {
		if got, excess := judge(disturbance{nature: c.nature}, c.product, c.app, c.ours, c.theirs); got != c.want {
			t.Errorf("%s: the verdict is %q (%s), want %q", name, got, excess, c.want)
		}
	}
}
